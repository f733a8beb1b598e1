package agent

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/wire"
)

// A sudo that is too old starts nothing, and the refusal says why; logins go on. While its version cannot be read, as
// in the middle of an upgrade, nothing changes.
func TestOldSudoStartsNothing(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	m.visudo = filepath.Join(t.TempDir(), "visudo")
	version := func(command string) {
		t.Helper()
		script := []byte("#!/bin/sh\n[ \"$1\" != -V ] || { " + command + "; exit; }\nexec /usr/sbin/visudo \"$@\"\n")
		// The agent may be running it, so it is replaced.
		err := errors.Join(os.WriteFile(m.visudo+".new", script, 0o755), os.Rename(m.visudo+".new", m.visudo))
		if err != nil {
			t.Fatal(err)
		}
	}
	version("echo visudo version 1.9.5")
	stem := m.StoreDossier(hosttest.DBAdminDossier("alice", "db1")(d))
	s := m.serve()
	s.settle()
	m.WaitPresent(stem, true)
	refused := func(want bool) {
		t.Helper()
		got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice"))
		if got.Allow == want || want && !strings.Contains(got.Text, "sudo is 1.9.5") {
			t.Errorf("%+v, want refused %v\n%s", got, want, m.Log)
		}
		if got := hosttest.NewCaller(t, 0, 0).Ask(s.pam, &wire.Account{Service: "sshd", User: "postgres"}); !got.Allow {
			t.Errorf("nobody can log in: %+v", got)
		}
	}
	refused(true)
	version("false")
	s.CheckSudoVersion(t.Context())
	refused(true)
	version("echo visudo version 1.9.13")
	s.CheckSudoVersion(t.Context())
	s.settle()
	refused(false)
	version("false")
	s.CheckSudoVersion(t.Context())
	refused(false)
}
