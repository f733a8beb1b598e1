//go:build root

package agent

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/system"
)

var uptime = statement.Command{Account: "postgres", Text: "uptime", Input: "its input\n"}

// grantCommand gives the host a grant for alice to run the command uptime as postgres.
func (h *manualHost) grantCommand(role statement.RoleName) broker.Dossier {
	h.t.Helper()
	request := h.d.SignRequest("alice", role, "db1", 600, h.d.Keys["alice"], func(r *statement.Request) {
		r.Command = uptime
	})
	return h.give(broker.Dossier{Request: request, Decisions: []statement.Proof{h.d.Approve("bob", request, nil)}})
}

// beside starts another process in the session of p.
func (h *manualHost) beside(p *system.Peer) *system.Peer {
	h.t.Helper()
	s, err := h.SessionOf(p)
	h.must(err)
	cgroup, _ := h.cgroupOf(s.Stem)
	other := h.process(p.RealUID, "pim-record command")
	h.must(hosttest.MoveProcess(cgroup.Child(s.Name()), other.PID))
	return other
}

func (h *manualHost) wantCommand(p *system.Peer, wantNew bool) {
	h.t.Helper()
	if _, text, isNew, err := h.TakeCommand(p); text != uptime || isNew != wantNew || err != nil {
		h.t.Errorf("got %q, new: %t, %v; want uptime, new: %t", text, isNew, err, wantNew)
	}
}

func (h *manualHost) wantNoCommand(p *system.Peer, why string) {
	h.t.Helper()
	if _, text, isNew, err := h.TakeCommand(p); text != (statement.Command{}) || isNew || err == nil || !strings.Contains(err.Error(), why) {
		h.t.Errorf("got %q, new: %t, %v; want a refusal with %q", text, isNew, err, why)
	}
}

func TestLoginUnderOneCommandGrantIsForcedToRunThatCommand(t *testing.T) {
	h := newManualHost(t, nil)
	for d, want := range map[*broker.Dossier]string{new(h.grantCommand("db-admin")): wire.RecordCommand, new(h.grant("alice", "db-admin", 600)): ""} {
		open := h.loginWith("postgres", *d)
		cert := strings.Fields(open.AuthInfo)
		ca := strings.Fields(string(h.d.Chain.Current().Brokers["b1"].CA))
		principals, _ := h.ask(&wire.Principals{Account: "postgres", KeyType: cert[1], Certificate: cert[2], CA: ca[1]}, &system.Peer{})
		if login := h.wantSession(open, h.process(0, "sshd"), *d); !principals.Allow || principals.Record != want || login.Record != want {
			t.Errorf("pim-principals is told %+v, and PAM %+v; want %q", principals, login, want)
		}
	}
}

func TestHostRefusesInputThatWasChangedAfterTheApproval(t *testing.T) {
	h := newManualHost(t, nil)
	sign := func(input string) statement.Proof {
		return h.d.SignRequest("alice", "db-admin", "db1", 600, h.d.Keys["alice"], func(r *statement.Request) {
			r.Command = statement.Command{Account: "postgres", Text: "sh", Input: input}
		})
	}
	approved := sign("uptime")
	approval := []statement.Proof{h.d.Approve("bob", approved, nil)}
	byBroker := approved
	byBroker.Payload = bytes.Replace(approved.Payload, []byte("uptime"), []byte("reboot"), 1)

	h.m.Clock.Stop()
	for name, request := range map[string]statement.Proof{"the holder": sign("reboot"), "a broker": byBroker, "nobody": approved} {
		d := broker.Dossier{Request: request, Decisions: approval}
		_ = h.takeGrant(d) // what counts is the ledger
		if g, err := h.ledger.Proved(d.Stem()); (err == nil) != (name == "nobody") || (err == nil && g.Input != "uptime") {
			t.Errorf("changed by %s: got %q, %v", name, g.Input, err)
		}
	}
}

func TestApprovedCommandStartsOnlyOnceEvenAcrossAgentRestarts(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grantCommand("db-admin")
	launcher := h.shell("postgres", d)
	h.wantCommand(launcher, true)
	for range 2 {
		h.wantCommand(launcher, false)
		h.wantNoCommand(h.beside(launcher), "only once")
		h.wantNoCommand(h.shell("postgres", d), "only once")
		h.testAgent = h.m.restart(h.testAgent)
		h.step()
	}
	h.wantCommand(h.shell("postgres", h.grantCommand("db-admin")), true)
}

func TestApprovedCommandWaitsForSlowAgentRestart(t *testing.T) {
	h := newManualHost(t, nil)
	launcher := h.shell("postgres", h.grantCommand("db-admin"))
	h.testAgent = h.m.restart(h.testAgent)
	synctest.Test(t, func(*testing.T) {
		restart := time.AfterFunc(3*time.Second, func() {
			h.step()
			h.step()
		})
		defer restart.Stop()
		h.wantCommand(launcher, true)
	})
}

func TestOnlyOneOfConcurrentProcessesMayRunApprovedCommand(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grantCommand("db-admin")
	first := h.shell("postgres", d)
	var given atomic.Int32
	var group sync.WaitGroup
	for _, p := range []*system.Peer{first, h.beside(first), h.beside(first), h.shell("postgres", d)} {
		group.Go(func() {
			if _, _, _, err := h.TakeCommand(p); !errors.Is(err, ErrCommandTaken) {
				given.Add(1)
			}
		})
	}
	group.Wait()
	if given.Load() != 1 {
		t.Errorf("%d processes got the command", given.Load())
	}
}

func TestApprovedCommandIsRefusedOutsideItsGrantsSessions(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grantCommand("db-admin")
	launcher := h.shell("postgres", d)
	h.wantNoCommand(h.process(hosttest.PostgresUID, "pim-record command"), "not in a session")
	h.wantNoCommand(h.shell("postgres", h.grant("alice", "db-admin", 600)), "does not belong")

	// An account with a user manager can give its cgroups any name.
	s, err := h.SessionOf(launcher)
	h.must(err)
	impostor := h.process(hosttest.PostgresUID, "pim-record command")
	h.must(hosttest.MoveProcess(hosttest.OpenUnit(t, hosttest.NewCgroupUnits(t), d.Stem()).Child(s.Name()), impostor.PID))
	h.wantNoCommand(impostor, "does not belong")

	// Root can name a cgroup in another command's unit after this session.
	cgroup, _ := h.cgroupOf(h.grantCommand("db-admin").Stem())
	h.must(hosttest.MoveProcess(cgroup.Child(s.Name()), impostor.PID))
	h.wantNoCommand(impostor, "does not belong")

	h.wantCommand(launcher, true)
}

// The loop has not run yet, so the session is still there.
func TestApprovedCommandDoesNotStartAfterGrantEnds(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grantCommand("db-admin")
	revoked := h.shell("postgres", d)
	expired := h.shell("postgres", h.grantCommand("db-admin"))
	h.revoke(d)
	h.wantNoCommand(revoked, "has ended")
	h.m.Clock.Pass(601 * time.Second)
	h.wantNoCommand(expired, "")
}

func TestApprovedCommandIsRefusedIfItsStartCannotBeSaved(t *testing.T) {
	h := newManualHost(t, nil)
	launcher := h.shell("postgres", h.grantCommand("db-admin"))
	path := h.config.AgentDir.Path("commands")
	h.must(os.WriteFile(path, nil, 0o600))
	h.wantNoCommand(launcher, "cannot save")
	h.must(os.Remove(path))
	h.wantCommand(launcher, true)
}

func TestOnlyProcessThatStartedCommandMayReportExitStatus(t *testing.T) {
	h := newManualHost(t, nil)
	launcher := h.shell("postgres", h.grantCommand("db-admin"))
	noteExit := func(p *system.Peer, status int) error {
		_, err := h.NoteExit(t.Context(), p, status)
		return err
	}
	if noteExit(launcher, 0) == nil {
		t.Error("accepted a status before the command started")
	}
	h.wantCommand(launcher, true)
	h.must(noteExit(launcher, 3))
	for _, other := range []*system.Peer{h.beside(launcher), h.shell("postgres", h.grant("alice", "db-admin", 600))} {
		if noteExit(other, 0) == nil {
			t.Error("accepted a status from another process")
		}
	}
	if s, err := h.SessionOf(launcher); err != nil || s.Exit == nil || *s.Exit != 3 {
		t.Errorf("got %+v, %v", s, err)
	}
}

func TestOneCommandLoginIsRefusedIfForcedCommandCouldBeBypassed(t *testing.T) {
	h := newManualHost(t, nil)
	command := h.grantCommand("db-admin")
	shell := h.grant("alice", "db-admin", 600)
	for _, id := range []finding.ID{finding.CommandsRefused, finding.RecorderOverruled, finding.RecordingEvadable} {
		for account, isRefused := range map[statement.Account]bool{"": true, "postgres": true, "root": false} {
			f := finding.New(id, "here", "somebody changed something", "")
			f.Account = account
			h.SetFindings([]finding.Finding{f})
			if isRefused {
				h.wantRefusal(h.loginWith("postgres", command), h.process(0, "sshd"), "cannot limit a login to one command")
			} else {
				h.shell("postgres", command)
			}
			h.shell("postgres", shell)
		}
	}
}

func TestOneCommandLoginIsRefusedInObserveMode(t *testing.T) {
	h := newManualHost(t, nil)
	command := h.d.Certificate(h.grantCommand("db-admin"), h.d.Keys["alice"], nil)
	shell := h.d.Certificate(h.grant("alice", "db-admin", 600), h.d.Keys["alice"], nil)
	h.must(os.RemoveAll(filepath.Join(h.m.Dir, "enforcing")))
	h.step()
	if _, err := h.checkLogin("postgres", command); err == nil || !strings.Contains(err.Error(), "observe mode") {
		t.Errorf("a command: got %v", err)
	}
	if _, err := h.checkLogin("postgres", shell); err != nil {
		t.Errorf("a shell: got %v", err)
	}
}

func TestOneCommandSessionCannotUseSudoFromUsersOtherGrant(t *testing.T) {
	h := newManualHost(t, variants{"shared": func(r *policy.Role) { r.SudoFrom = "postgres" }})
	command := h.grantCommand("shared")
	shared := h.grant("alice", "shared", 900)
	h.wantSession(sudoAccount("postgres"), h.shell("postgres", shared), shared)
	h.wantRefusal(sudoAccount("postgres"), h.shell("postgres", command), "")
}

// Honest brokers refuse such an extension.
func TestShellGrantCannotExtendOneCommandGrant(t *testing.T) {
	h := newManualHost(t, nil)
	command := h.grantCommand("db-login")
	h.shell("postgres", command)
	h.extend(command, 600)
	h.wantTimers(command, command)
}

// PAM's account phase does not see the certificate, but is the last that can tell the user why a login is refused.
func TestOneCommandLoginIsRefusedEarlyEnoughForPAMToTellTheUserWhy(t *testing.T) {
	h := newManualHost(t, nil)
	login := &wire.Account{Service: "sshd", User: "postgres"}
	want := func(record string) {
		t.Helper()
		if answer, _ := h.ask(login, &system.Peer{}); !answer.Allow || answer.Record != record {
			t.Errorf("got %+v, want %q", answer, record)
		}
	}
	h.grantCommand("db-admin")
	want(wire.RecordCommand)

	h.SetFindings([]finding.Finding{finding.New(finding.CommandsRefused, "here", "somebody changed something", "")})
	h.wantRefusal(login, &system.Peer{}, "cannot limit a login to one command")
	if err := h.checkRecording(&system.Session{Account: "postgres", IsCommand: true, Record: policy.RecordOn}); !errors.Is(err, errNotConfined) {
		t.Errorf("a recorded command: got %v", err)
	}

	h.grant("erin", "db-admin", 900)
	want("")
}
