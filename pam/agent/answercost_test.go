//go:build root

package agent

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// timedSocket is a socket that measures the time from accepting each connection to finishing the answer.
type timedSocket struct {
	path string
	mu   sync.Mutex
	took []time.Duration
}

// newTimedSocket opens a timedSocket for the length of the test. newHandler makes the function that answers a
// connection.
func newTimedSocket(t testing.TB, newHandler func(context.Context,
	*Listener) func(*Conn)) *timedSocket {
	t.Helper()
	dir, err := os.MkdirTemp("", "pim")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	timed := &timedSocket{path: filepath.Join(dir, "timed.sock")}
	l, err := Listen(timed.path, -1, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	d := NewListener(l, (&hosttest.FakeClock{}).Clock(), slog.New(slog.DiscardHandler))
	ctx, stop := newContext(t)
	answer := newHandler(ctx, d)
	done := make(chan error, 1)
	go func() {
		done <- d.Serve(ctx, func(t *Conn) {
			start := time.Now()
			answer(t)
			took := time.Since(start)
			timed.mu.Lock()
			defer timed.mu.Unlock()
			timed.took = append(timed.took, took)
		})
	}()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return timed
}

type percentiles struct{ p50, p99 time.Duration }

// percentiles returns the percentiles of the answer times since the last call.
func (d *timedSocket) percentiles() percentiles {
	d.mu.Lock()
	defer d.mu.Unlock()
	took := d.took
	d.took = nil
	slices.Sort(took)
	return percentiles{took[len(took)/2], took[len(took)*99/100]}
}

// cgroupMover returns a handler that only moves the caller into another cgroup and allows it. Every answer to sudo
// needs that move, so its time is the baseline for the agent's.
func cgroupMover(t testing.TB, units *hosttest.CgroupUnits) func(context.Context, *Listener) func(*Conn) {
	t.Helper()
	var cgroups [2]*system.OpenCgroup
	for i := range cgroups {
		cgroup := system.Cgroup{}
		for _, tree := range units.Trees {
			cgroup.Dirs = append(cgroup.Dirs, string(tree)+units.Group+"/bare-"+strconv.Itoa(i))
		}
		var err error
		if cgroups[i], err = cgroup.Open(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cgroups[i].Close)
	}
	var n atomic.Int32
	return func(context.Context, *Listener) func(*Conn) {
		return func(talk *Conn) {
			p, err := system.SocketPeer(talk.FD)
			if err == nil {
				defer p.Close()
				_, err = wire.ReadQuestion(talk)
			}
			if err == nil {
				err = cgroups[n.Add(1)%2].Add(p.PID)
			}
			if err = errors.Join(err, wire.WriteAnswer(talk, wire.Answer{Allow: err == nil}),
				talk.CloseWrite()); err != nil {
				t.Error(err)
			}
		}
	}
}

// newHostWithGrants returns a host with n open grants. One is alice's and the others are erin's. Erin's grants share
// the unit of alice's, which does not change the cost of starting a session under alice's grant.
func newHostWithGrants(t testing.TB, n int) (*serving, broker.Stem) {
	t.Helper()
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	m.limits.Dossiers = n
	a, stem, _ := m.startWithGrant(d)
	for range n - 1 {
		other := hosttest.DBAdminGrant("erin", "db1")(d)
		m.WriteFile(a.config.AgentDir.Path(storage.DossierDir, string(other.Stem())+".json"), string(hosttest.Encode(t, other)), 0o600)
	}
	if err := a.ledger.Reload(); err != nil {
		t.Fatal(err)
	}
	alice := a.windows.of(stem).open
	for _, g := range a.ledger.Find(func(g broker.Grant) bool { return g.Stem != stem }) {
		w := a.windows.of(g.Stem)
		end := a.clock.Deadline(g.Until)
		w.onMachine = true
		w.end = end
		w.sessionsEnd = end
		w.timersFor = end.Wall
		// With any other sudo, the agent would rewrite the rules of all these grants.
		w.setOpen(&openWindow{cgroup: alice.cgroup, sudo: alice.sudo, end: end, sessionsEnd: end, grant: g.Grant})
		a.openGrants.add(g.Grant, a.config.Lookup)
	}
	if open := a.OpenGrants(); open != n {
		t.Fatalf("%d of %d grants are open", open, n)
	}
	s := m.serveAgent(a)
	s.settle()
	return s, stem
}

// However many grants are live, an answer to sudo reads those of its caller, and an answer to sshd reads a few.
func TestSudoAndLoginChecksDoNotScanAllGrants(t *testing.T) {
	t.Parallel()
	s, _ := newHostWithGrants(t, 100)
	if n := len(s.openGrants.forSudo("alice", hosttest.AliceUID)); n != 1 {
		t.Errorf("sudo's looks at %d", n)
	}
	if n := len(s.openGrants.forLogin("postgres")); n == 0 || n > 10 {
		t.Errorf("sshd's looks at %d", n)
	}
	if !hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")).Allow ||
		!hosttest.NewCaller(t, 0, 0).Ask(s.pam, &wire.Account{Service: "sshd", User: "postgres"}).Allow {
		t.Error(s.m.Log)
	}
}

// BenchmarkAnswers measures the agent's answers to sudo and to sshd beside the mover's, by turns and about as fast as
// somebody's sudo runs follow each other, with one, a hundred and ten thousand grants live. They should cost the same.
func BenchmarkAnswers(b *testing.B) {
	for _, n := range []int{1, 100, 10_000} {
		b.Run(strconv.Itoa(n), func(b *testing.B) { benchmarkAnswers(b, n) })
	}
}

func benchmarkAnswers(b *testing.B, grants int) {
	s, _ := newHostWithGrants(b, grants)
	agents := func(ctx context.Context, d *Listener) func(*Conn) {
		return s.handler(ctx, d, s.mayAskPAM)
	}
	start := newTimedSocket(b, agents)
	login := newTimedSocket(b, agents)
	machine := newTimedSocket(b, cgroupMover(b, s.m.Units))
	sudo := hosttest.NewCaller(b, hosttest.AliceUID, 0)
	sshd := hosttest.NewCaller(b, 0, 0)
	round := func(b *testing.B) {
		next := time.NewTicker(6 * time.Millisecond)
		defer next.Stop()
		for range 500 {
			<-next.C
			if sudo.Ask(start.path, sudoAccount("alice")).Session == "" {
				b.Fatalf("sudo got no session\n%s", s.m.Log)
			}
			sudo.BeginSession("postgres")
			sudo.CloseConnection()
			<-next.C
			if !sudo.Ask(machine.path, sudoAccount("alice")).Allow {
				b.Fatal("the baseline handler did not move the caller")
			}
			<-next.C
			if !sshd.Ask(login.path, &wire.Account{Service: "sshd", User: "postgres"}).Allow {
				b.Fatalf("the login was refused\n%s", s.m.Log)
			}
		}
	}
	round(b) // warm up
	start.percentiles()
	login.percentiles()
	machine.percentiles()
	for b.Loop() {
		round(b)
	}
	ofSudo := start.percentiles()
	ofSSHD := login.percentiles()
	floor := machine.percentiles()
	b.ReportMetric(milliseconds(ofSudo.p50), "sudo-p50-ms")
	b.ReportMetric(milliseconds(ofSudo.p99), "sudo-p99-ms")
	b.ReportMetric(milliseconds(ofSSHD.p50), "sshd-p50-ms")
	b.ReportMetric(milliseconds(floor.p50), "floor-p50-ms")
	b.ReportMetric(milliseconds(floor.p99), "floor-p99-ms")
}
