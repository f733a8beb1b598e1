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
