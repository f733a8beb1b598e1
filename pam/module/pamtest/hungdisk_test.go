//go:build root

package pamtest

import (
	"os"
	"testing"
	"time"

	"pim-ssh/pam/hosttest/mounttest"
	"pim-ssh/pam/module/wire"
)

func TestAllowedLoginDoesNotWaitForHungStateDirectory(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	hung := t.TempDir()
	resume := mounttest.Hang(t, hung)
	h := newLoginHost(t)
	h.principals(t, answering(wire.Answer{Allow: true, Principal: principal}))
	h.startAgent(t, allowing)
	must(t, os.Mkdir(h.path("/run/pim-ssh/logins"), 0o700))
	h.write("/run/pim-ssh/logins/postgres", "", 0o600)
	h.write("/run/pim-ssh/blocked-keys-current", "", 0o600)
	must(t, os.RemoveAll(h.path("/var/lib/pim-ssh")))
	must(t, os.Symlink(hung, h.path("/var/lib/pim-ssh")))
	rescue := time.AfterFunc(waitLimit/2, resume)
	login := h.loginAndRun("postgres", "true")
	sudo := h.runAs(aliceUID, "sudo", "-n", "true")
	if waited := !rescue.Stop(); waited || login.code != 0 || sudo.code != 0 {
		t.Errorf("waited for the disk: %v; login: %+v; sudo: %+v", waited, login, sudo)
	}
}

func TestAgentsListOfLoginAccountsDoesNotChangeWhoIsAllowed(t *testing.T) {
	h := newLoginHost(t)
	h.principals(t, answering(wire.Answer{Allow: true, Principal: principal}))
	h.startAgent(t, denying)
	must(t, os.Mkdir(h.path("/run/pim-ssh/logins"), 0o700))
	for account, want := range map[string]int{"postgres": 255, "alice": 0} {
		h.write("/run/pim-ssh/logins/"+account, "", 0o600)
		if got := h.loginAndRun(account, "true"); got.code != want {
			t.Errorf("%s: exit %d: %s", account, got.code, got.out)
		}
	}
}
