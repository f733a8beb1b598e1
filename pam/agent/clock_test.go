//go:build root

package agent

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
)

// A wall clock that is behind the newest time this host has seen starts nothing: while an agent lives, after its
// restart, and after a reboot, when only the disk remembers. Once the clock is right, the window goes on.
func TestNewSessionsAreRefusedWhileClockIsSetBack(t *testing.T) {
	toEpoch := func() time.Duration { return -time.Since(time.Unix(0, 0)) }
	for sentence, back := range map[string]func() time.Duration{
		"set back two minutes": func() time.Duration { return -2 * time.Minute },
		"set back a year":      func() time.Duration { return -365 * 24 * time.Hour },
		"1970":                 toEpoch,
	} {
		for when, between := range map[string]func(m *machine){
			"while the agent lives": nil,
			"and it restarts":       func(*machine) {},
			"at boot": func(m *machine) {
				m.BootID = "boot-2"
				m.Clock.Set(0, -m.Clock.Boot()) // as after power-on
				stems, err := m.Units.Stems(m.T.Context())
				for _, stem := range stems {
					err = errors.Join(err, m.Units.Close(m.T.Context(), stem))
				}
				if err = errors.Join(err, os.RemoveAll(filepath.Join(m.Dir, "run"))); err != nil {
					m.T.Fatal(err)
				}
			},
		} {
			t.Run(sentence+", "+when, func(t *testing.T) {
				d := brokertest.New(t, nil)
				m := newMachine(t, d)
				m.Enforce()
				stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
				s := m.serve()
				s.settle()
				m.WaitPresent(stem, true)
				shift := back()
				if between != nil {
					s.stop()
					between(m)
				}
				m.Clock.Set(shift, 0)
				if between != nil {
					s = m.serve()
				}
				s.settle()
				sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
				ask := func() wire.Answer { return sudo.Ask(s.pam, sudoAccount("alice")) }
				if got := ask(); got.Allow || !strings.Contains(got.Text, "clock") {
					t.Errorf("said %+v\n%s", got, m.Log)
				}
				m.Clock.Set(-shift, 0)
				s.settle()
				if got := ask(); !got.Allow {
					t.Errorf("with the right clock it said %+v\n%s", got, m.Log)
				}
			})
		}
	}
}

// An agent that restarts uses the earlier of both clocks: setting the wall clock back between two agents prolongs
// nothing, and setting it forward ends the window.
func TestSettingClockBackBetweenAgentRestartsDoesNotProlongGrant(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d)) // ten minutes
	for range 5 {
		a := m.startAgent()
		a.reconcile(t.Context())
		m.WantPresent(stem, true)
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
		m.Clock.Pass(100 * time.Second)
		m.Clock.Set(-50*time.Second, 0) // within what the floor forgives, each time anew
	}
	m.Clock.Set(-50*time.Second, 100*time.Second) // 600 s by the clock that nobody sets
	a := m.startAgent()
	a.reconcile(t.Context())
	m.WantPresent(stem, false)
}
