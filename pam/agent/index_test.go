//go:build root

package agent

import (
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

func TestGrantIndexFindsGrantByCurrentUIDOfItsSudoAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newIndex()
		add := func(account statement.Account, uid uint32, takes time.Duration, err error) {
			x.add(broker.Grant{Stem: stemForTests, Account: account}, func(statement.Account) (uint32, error) {
				time.Sleep(takes)
				return uid, err
			})
		}
		want := func(when string, uid uint32, found int) {
			t.Helper()
			if got := x.forSudo("renamed", uid); len(got) != found {
				t.Errorf("%s: uid %d has %v", when, uid, got)
			}
		}
		add("alice", 1, time.Millisecond, nil)
		want("after a lookup", 1, 1)
		add("alice", 0, 0, io.EOF)
		want("after a failed lookup", 1, 1)
		add("erin", 2, time.Hour, nil)
		want("for another caller", 1, 0)
		before := time.Now()
		add("zoe", 3, time.Minute, nil)
		if time.Since(before) != 0 {
			t.Error("the loop waits although the name service hangs")
		}
		time.Sleep(2 * time.Hour)
		want("after a late answer about the former caller", 2, 0)
		want("after a late answer", 3, 1)
		x.remove(stemForTests)
		if len(x.byCaller)+len(x.byUID) != 0 {
			t.Errorf("%v and %v stay", x.byCaller, x.byUID)
		}
	})
}

func TestOnlyALimitedNumberOfGrantsIsConsideredForEachLogin(t *testing.T) {
	x := newIndex()
	for i := range 100 {
		x.putLocked(broker.Stem(fmt.Sprint(i)), indexKeys{logins: []statement.Account{"postgres"}})
	}
	if n := len(x.forLogin("postgres")); n < 2 || n == 100 {
		t.Errorf("%d grants", n)
	}
}
