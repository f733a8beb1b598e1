package system

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/broker/statement"
)

func TestAHungNameServiceDelaysOneLookupAndKeepsKnownAccounts(t *testing.T) {
	var isHung atomic.Bool
	var calls atomic.Int32
	recovered := make(chan struct{})
	d := newDirectory(func(statement.Account) (uint32, error) {
		if !isHung.Load() {
			return 5000, nil
		}
		calls.Add(1)
		<-recovered
		return 0, ErrNoAccount
	})
	if uid, err := d.uid("alice"); uid != 5000 || err != nil || d.hangs() {
		t.Fatalf("at first: %d, %v", uid, err)
	}
	isHung.Store(true)
	if uid, err := d.uid("alice"); uid != 5000 || err != nil {
		t.Errorf("an account that was found before: %d, %v", uid, err)
	}
	begun := time.Now()
	for i := range 100 {
		if _, err := d.uid(statement.Account(fmt.Sprint("user", i%12))); !errors.Is(err, ErrNameServiceHangs) {
			t.Fatalf("another account: %v", err)
		}
	}
	if took := time.Since(begun); took > 6*AgentTimeout || calls.Load() > maxLookups || !d.hangs() {
		t.Errorf("%v and %d threads; reported: %v", took, calls.Load(), d.hangs())
	}
	d.mu.Lock()
	late := d.pending["alice"]
	d.mu.Unlock()
	close(recovered)
	<-late.done
	if uid, err := d.uid("alice"); err == nil {
		t.Errorf("an account that has since been removed has uid %d", uid)
	}
}

func TestAccountCacheIsBoundedAndKeepsOnlyDefiniteAnswers(t *testing.T) {
	d := newDirectory(func(account statement.Account) (uint32, error) {
		if account == "ghost" {
			return 0, ErrNoAccount
		}
		return 5000, nil
	})
	u := UIDs{directory: d}
	hang := func(account statement.Account, since time.Duration) {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.pending[account] = &lookup{begun: time.Now().Add(-since), done: make(chan struct{})}
	}
	want := func(account statement.Account, want error) {
		t.Helper()
		if uid, err := d.uid(account); err != want {
			t.Errorf("%s: %d, %v", account, uid, err)
		}
	}
	want("ghost", ErrNoAccount)
	for i := range maxNames {
		d.last[statement.Account(fmt.Sprint(i))] = 1
	}
	want("alice", nil)
	hang("new", -time.Hour)
	if u.NameServiceHangs() {
		t.Error("a lookup that has just begun counts as hung")
	}
	for _, account := range []statement.Account{"ghost", "alice"} {
		hang(account, time.Hour)
		want(account, ErrNameServiceHangs)
	}
	for i := len(d.pending); i < maxNames; i++ {
		hang(statement.Account(fmt.Sprint(i)), time.Hour)
	}
	want("bob", ErrNameServiceHangs)
	if !u.NameServiceHangs() {
		t.Error("the hang is not reported")
	}
}

// The agent creates an account only after ErrNoAccount.
func TestAnUnknownAccountIsNotAFailureOfTheNameService(t *testing.T) {
	if _, err := askLibc("pim-ssh-no-such-account"); !errors.Is(err, ErrNoAccount) {
		t.Errorf("got the error %v, want %v", err, ErrNoAccount)
	}
}
