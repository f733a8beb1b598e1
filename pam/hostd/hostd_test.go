//go:build root

package hostd

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/doctor/health"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/follow"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/recording/sealing"
	"pim-ssh/pam/report"
	"pim-ssh/pam/sudoers"
)

func TestMain(m *testing.M) { hosttest.RunTests(m) }

// start runs a daemon with the given check of the host, and returns the path of its socket for PAM.
func start(t *testing.T, m *hosttest.Machine, check func(context.Context) ([]finding.Finding, error)) string {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	files := m.AgentDir()
	runDir := m.Dir + "/run"
	clocks := m.Clock.Clock()
	log := m.Log.Logger()
	l, err := ledger.Open(ledger.Config{AgentDir: files, RunDir: runDir, EnforcingDir: m.Dir + "/enforcing",
		MachineID: hosttest.MachineID, BootID: m.BootID, Limits: ledger.DefaultLimits(), Clock: clocks, Random: rand.Reader, Log: log})
	must(err)
	t.Cleanup(func() { _ = l.Close() })
	ownProcs, err := agent.OwnProcs(m.Units.Trees)
	must(err)

	d, err := New(t.Context(), l, Config{
		Sealer:   sealing.Config{AgentDir: files, BootID: m.BootID, Clock: clocks, Log: log},
		Reporter: report.Config{AgentDir: files, BootID: m.BootID, Clock: clocks, Log: log, Lookup: hosttest.LookupUID},
		Follower: follow.Config{AgentDir: files, Clock: clocks, Log: log},
		Agent: agent.Config{AgentDir: files, Units: m.Units, Names: m.NameService(), Clock: clocks, Log: log, RunDir: runDir,
			BootID: m.BootID, OwnProcs: ownProcs, Lookup: hosttest.LookupUID, Exempt: func() []statement.Account { return nil },
			Tools: sudoers.Tools{Visudo: "/usr/sbin/visudo", Cvtsudoers: "/usr/bin/cvtsudoers"}},
		Monitor: health.Config{Clock: clocks, Log: log, RunDir: runDir,
			Checks: health.Checks{Fingerprint: func() string { return "" }, Access: check}},
	})
	must(err)
	t.Cleanup(func() { d.Reporter.Close() })

	dir, err := os.MkdirTemp("", "pim") // the path of a socket must be short
	must(err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	sockets, err := agent.ListenOwn(dir+"/pam", dir+"/principals", 0)
	must(err)
	var running sync.WaitGroup
	running.Go(func() { _ = d.Run(t.Context(), sockets) })
	t.Cleanup(running.Wait)
	return dir + "/pam"
}

// After a boot, the agent has no findings. It must not take that to mean that nothing is wrong.
func TestOnlySingleCommandLoginsWaitForFirstHostCheck(t *testing.T) {
	for sentence, c := range map[string]struct {
		found   []finding.Finding
		err     error
		refusal string
	}{
		"nothing is wrong": {},
		"sshd has a ForceCommand": {refusal: "ForceCommand",
			found: []finding.Finding{finding.New(finding.CommandsRefused, "sshd", "sshd has a ForceCommand", "")}},
		"sshd does not answer": {refusal: "bad option",
			found: []finding.Finding{finding.New(finding.SSHDRefuses, "sshd", "bad option", "")}},
		"the check cannot read the policy": {refusal: "damaged",
			found: []finding.Finding{finding.New(finding.NotEnrolled, "/var/lib/pim-ssh/host", "the policy is damaged", "")}},
		"the check cannot finish": {refusal: "timed out", err: errors.New("timed out")},
	} {
		t.Run(sentence, func(t *testing.T) {
			d := brokertest.New(t, func(doc *policy.Document) { doc.V = policy.Version })
			m := hosttest.NewMachine(t, d)
			m.Enforce()
			key := d.Keys["alice"]
			request := d.SignRequest("alice", "db-admin", "db1", 600, key, func(r *statement.Request) {
				r.Command = statement.Command{Account: "postgres", Text: "uptime"}
			})
			command := broker.Dossier{Request: request, Decisions: []statement.Proof{d.Approve("bob", request, nil)}}
			shell := d.Dossier("alice", "db-admin", "db1", 600, key, "bob")
			m.StoreGrant(command)
			m.StoreGrant(shell)

			checking, finishCheck := context.WithCancel(t.Context())
			defer finishCheck()
			socket := start(t, m, func(context.Context) ([]finding.Finding, error) {
				<-checking.Done()
				return c.found, c.err
			})
			logIn := func(sshd *hosttest.Caller, grant broker.Dossier) wire.Answer {
				return sshd.Ask(socket, &wire.Open{Service: "sshd", User: "postgres",
					AuthInfo: "publickey " + string(ssh.MarshalAuthorizedKey(d.Certificate(grant, key, nil)))})
			}
			wantShell := func(when string) {
				if got := logIn(hosttest.NewCaller(t, 0, 0), shell); !got.Allow {
					t.Errorf("a shell is refused %s the check: %s", when, got.Text)
				}
			}

			sshd := hosttest.NewCaller(t, 0, 0)
			var got wire.Answer
			var asking sync.WaitGroup
			wantShell("before")
			asking.Go(func() { got = logIn(sshd, command) })
			wantShell("during")
			finishCheck()
			asking.Wait()
			if got.Allow != (c.refusal == "") || !strings.Contains(got.Text, c.refusal) {
				t.Errorf("the command's login got %+v, want the refusal %q", got, c.refusal)
			}
			wantShell("after")
		})
	}
}
