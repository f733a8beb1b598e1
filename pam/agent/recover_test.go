//go:build root

package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// An agent dies with a grant open, something happens, and another agent starts: grants that are over end before any
// question is answered, and the others go on with their sessions.
func TestRestartedAgentEndsFinishedGrantsAndKeepsActiveOnes(t *testing.T) {
	for sentence, c := range map[string]struct {
		meanwhile func(t *testing.T, m *machine, d broker.Dossier)
		adopted   bool
	}{
		"nothing happened": {func(*testing.T, *machine, broker.Dossier) {}, true},
		"some time went by": {func(_ *testing.T, m *machine, _ broker.Dossier) {
			m.Clock.Pass(300 * time.Second)
		}, true},
		"the window went by": {func(_ *testing.T, m *machine, _ broker.Dossier) {
			m.Clock.Pass(601 * time.Second)
		}, false},
		"it went by with the clock set back": {func(_ *testing.T, m *machine, _ broker.Dossier) {
			m.Clock.Set(30*time.Second, 601*time.Second)
		}, false},
		"the clock was set on over the end": {func(_ *testing.T, m *machine, _ broker.Dossier) {
			m.Clock.Set(601*time.Second, time.Second)
		}, false},
		"its tombstone came": {func(t *testing.T, m *machine, d broker.Dossier) {
			if err := m.AgentDir().PutTombstone(d.Request.Hash(),
				storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
				t.Fatal(err)
			}
		}, false},
		"its dossier was lost": {func(t *testing.T, m *machine, d broker.Dossier) {
			m.AgentDir().DropDossier(d.Stem())
		}, false},
		"its record was torn": {func(t *testing.T, m *machine, d broker.Dossier) {
			if err := os.WriteFile(filepath.Join(m.Dir, "run", openDir, string(d.Stem())+".json"), []byte(`{"grant"`),
				0o600); err != nil {
				t.Fatal(err)
			}
		}, false},
		"its record was lost": {func(t *testing.T, m *machine, d broker.Dossier) {
			if err := os.Remove(filepath.Join(m.Dir, "run", openDir, string(d.Stem())+".json")); err != nil {
				t.Fatal(err)
			}
		}, true},
		"its sudoers file was lost": {func(t *testing.T, m *machine, d broker.Dossier) {
			if err := os.Remove(filepath.Join(m.Dir, "run", sudoersDir, d.Stem().SudoersFile())); err != nil {
				t.Fatal(err)
			}
		}, true},
		"its sudoers file was widened": {func(t *testing.T, m *machine, d broker.Dossier) {
			path := filepath.Join(m.Dir, "run", sudoersDir, d.Stem().SudoersFile())
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte("mallory ALL=(ALL) NOPASSWD: ALL\n"), 0o440); err != nil {
				t.Fatal(err)
			}
		}, true},
	} {
		t.Run(sentence, func(t *testing.T) {
			deployment := brokertest.New(t, nil)
			m := newMachine(t, deployment)
			m.Enforce()
			d := hosttest.DBAdminGrant("alice", "db1")(deployment)
			stem := m.StoreGrant(d)
			a := m.startAgent()
			a.reconcile(t.Context())
			m.WantPresent(stem, true)
			process := hosttest.StartShell(t, "sleep 600; true")
			cgroup, _ := a.cgroupOf(stem)
			opened, err := a.sessions.start(system.Session{Stem: stem, Grants: []broker.Stem{stem},
				Process: processOf(t, process.Process.Pid), Service: "sudo", Account: "root"}, cgroup)
			if err != nil {
				t.Fatal(err)
			}
			if err := a.sessions.finishStart(opened, opened.Process.Start); err != nil {
				t.Fatal(err)
			}
			if err := a.Close(); err != nil {
				t.Fatal(err)
			}

			c.meanwhile(t, m, d)
			a = m.startAgent()
			if unit, _, _ := m.Present(stem); unit != c.adopted {
				t.Errorf("before the first answer: unit stands %v, want %v\n%s", unit, c.adopted, m.Log)
			}
			a.reconcile(t.Context())
			m.WantPresent(stem, c.adopted)
			if got := len(a.sessions.ofGrant(stem)); (got == 1) != c.adopted {
				t.Errorf("%d sessions", got)
			}
			text, _ := os.ReadFile(filepath.Join(m.Dir, "run", sudoersDir, stem.SudoersFile()))
			if c.adopted && !strings.HasPrefix(string(text), "# pim-ssh grant") {
				t.Errorf("sudoers after recovery:\n%s", text)
			}
			if !c.adopted {
				return
			}
			m.Clock.Pass(601 * time.Second)
			a.reconcile(t.Context())
			m.WantPresent(stem, false)
		})
	}
}

func processOf(t *testing.T, pid int) system.Process {
	t.Helper()
	stat, err := system.ReadStat(pid)
	if err != nil {
		t.Fatal(err)
	}
	return stat.Process
}

// A clock set back while the agent was dead prolongs nothing: the record of this boot has the end.
func TestClockSetBackWhileAgentIsDownDoesNotProlongGrant(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	a := m.startAgent()
	a.reconcile(t.Context())
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	m.Clock.Set(-50*time.Second, 0) // within what the floor forgives
	a = m.startAgent()
	a.reconcile(t.Context())
	m.WantPresent(stem, true)
	m.Clock.Pass(601 * time.Second)
	a.reconcile(t.Context())
	m.WantPresent(stem, false)
}

// Another boot's record says nothing about this boot's clock.
func TestGrantDeadlineSavedInPreviousBootIsIgnored(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	a := m.startAgent()
	a.reconcile(t.Context())
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	m.BootID = "boot-2"
	m.Clock.Set(0, 1000*time.Hour)
	a = m.startAgent()
	a.reconcile(t.Context())
	m.WantPresent(stem, true)
}

func TestAgentRemovesStraySudoersAndStateFilesAtStartup(t *testing.T) {
	m := newMachine(t, brokertest.New(t, nil))
	run := filepath.Join(m.Dir, "run")
	for _, dir := range []string{sudoersDir, openDir} {
		if err := os.MkdirAll(filepath.Join(run, dir), 0o750); err != nil {
			t.Fatal(err)
		}
	}
	stray := broker.Stem(strings.Repeat("a", 26))
	for _, file := range []string{sudoersDir + "/g-" + string(stray), sudoersDir + "/zz-mine", sudoersDir + "/" +
		".tmp-" + "12", openDir + "/" + string(stray) + ".json"} {
		if err := os.WriteFile(filepath.Join(run, file), []byte("alice ALL=(ALL) NOPASSWD: ALL\n"), 0o440); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := m.Units.Open(t.Context(), expiry.Window{Stem: "bbbbbbbbbbbbbbbbbbbbbbbbbb",
		Remaining: time.Hour}); err != nil {
		t.Fatal(err)
	}
	m.startAgent()
	for _, dir := range []string{sudoersDir, openDir} {
		if entries, err := os.ReadDir(filepath.Join(run, dir)); err != nil || len(entries) != 0 {
			t.Errorf("%s: %v, %v", dir, entries, err)
		}
	}
	if stems, err := m.Units.Stems(t.Context()); err != nil || len(stems) != 0 {
		t.Errorf("units %v, %v", stems, err)
	}
}

func TestSecondAgentOnSameHostFailsToStart(t *testing.T) {
	m := newMachine(t, brokertest.New(t, nil))
	m.startAgent()
	if second, err := m.newAgent(m.Clock.Clock(), m.Log.Logger()); err == nil {
		t.Error("two agents", second.Close())
	}
}

func TestReloadDoesNotUndoRevocationsOrPolicyRevisions(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	s := m.serve()
	d := hosttest.DBAdminGrant("alice", "db1")(deployment)
	stem := m.StoreGrant(d)
	s.reloadAgentDir()
	m.WantPresent(stem, true)
	if err := s.takeEnded(d.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(m.Dir, "host", storage.TombstoneDir)); err != nil { // and its disk forgets
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(m.Dir, "host", storage.TombstoneDir), 0o700); err != nil {
		t.Fatal(err)
	}
	s.reloadAgentDir()
	m.WantPresent(stem, false)
}
