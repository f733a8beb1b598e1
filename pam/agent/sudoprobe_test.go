//go:build root

package agent

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
)

// A sudo that does not understand our rules starts nothing, and the refusal says why; logins go on. While it gives no
// answer, as in the middle of an upgrade, nothing changes.
func TestUnsupportedSudoVersionIsRefusedButLoginsWork(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	m.visudo = filepath.Join(t.TempDir(), "visudo")
	visudo := func(command string) {
		t.Helper()
		script := []byte("#!/bin/sh\n" + command + "\n")
		// The agent may be running it, so it is replaced.
		err := errors.Join(os.WriteFile(m.visudo+".new", script, 0o755), os.Rename(m.visudo+".new", m.visudo))
		if err != nil {
			t.Fatal(err)
		}
	}
	visudo(`sed "s/!#0/(/" | /usr/sbin/visudo "$@"`)
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	s := m.serve()
	s.settle()
	m.WaitPresent(stem, true)
	refused := func(want bool) {
		t.Helper()
		got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice"))
		if got.Allow == want || (want && !strings.Contains(got.Text, "does not support")) {
			t.Errorf("%+v, want refused %v\n%s", got, want, m.Log)
		}
		if got := hosttest.NewCaller(t, 0, 0).Ask(s.pam, &wire.Account{Service: "sshd", User: "postgres"}); !got.Allow {
			t.Errorf("nobody can log in: %+v", got)
		}
	}
	refused(true)
	visudo("false")
	s.CheckSudo(t.Context())
	refused(true)
	visudo(`exec /usr/sbin/visudo "$@"`)
	s.CheckSudo(t.Context())
	s.settle()
	refused(false)
	visudo("false")
	s.CheckSudo(t.Context())
	refused(false)
}
