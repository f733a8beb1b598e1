package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/system"
	"pim-ssh/pam/wire"
)

// addOtherGrants adds open grants of other people until there are n. They share the unit of alice's grant: that does
// not change what a start under her own grant costs.
func (s *serving) addOtherGrants(stem broker.Stem, n int) {
	s.Ledger.Lock()
	defer s.Ledger.Unlock()
	base := s.Ledger.Entries[stem]
	for i := len(s.Ledger.Entries); i < n; i++ {
		g := base.Grant
		g.Stem = broker.StemOf(statement.HashOf([]byte(fmt.Sprint(i))))
		g.ID, g.Account = g.Stem.Grant(), statement.Account(fmt.Sprintf("p%d", i%500))
		opened := *base.Opened
		opened.As = g
		e := &ledger.Entry{Proof: ledger.Proof{Dossier: base.Dossier, Grant: g, Whole: base.Whole}, Opened: &opened,
			LoopState: base.LoopState}
		s.Ledger.Entries[g.Stem] = e
		s.openings.Add(e, g, s.Lookup)
	}
}

// timedSocket is a socket that measures how long each answer takes, from the connection on.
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

// percentiles returns those of the answers since the last call.
func (d *timedSocket) percentiles() percentiles {
	d.mu.Lock()
	defer d.mu.Unlock()
	took := d.took
	d.took = nil
	slices.Sort(took)
	return percentiles{took[len(took)/2], took[len(took)*99/100]}
}

// cgroupMover answers as the agent does, but only moves the caller into another cgroup, which every answer to sudo
// needs. So its time is the machine's part.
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

// newHostForManyGrants returns a host with an open grant of alice's, and room for ten thousand.
func newHostForManyGrants(t testing.TB) (*serving, broker.Stem) {
	t.Helper()
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	stem := m.StoreDossier(dbAdminDossier("alice", "db1")(d))
	s := m.serve()
	s.limits.dossiers = 20_000
	hosttest.WaitFor(t, "hers open", func() bool { return strings.Contains(m.Log.String(), "grant open") })
	s.settle()
	return s, stem
}

// However many grants are live, an answer to sudo reads those of its caller, and an answer to sshd reads a few.
func TestAnswerReadsFewGrants(t *testing.T) {
	t.Parallel()
	s, stem := newHostForManyGrants(t)
	s.addOtherGrants(stem, 10_000)
	if n := len(s.openings.ForSudo("alice", hosttest.AliceUID)); n != 1 {
		t.Errorf("sudo's looks at %d", n)
	}
	if n := len(s.openings.ForLogin("postgres")); n == 0 || n > 10 {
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
	s, stem := newHostForManyGrants(b)
	agents := func(ctx context.Context, d *Listener) func(*Conn) {
		return s.handler(ctx, d, s.mayAskPAM)
	}
	start, login, machine := newTimedSocket(b, agents), newTimedSocket(b, agents),
		newTimedSocket(b, cgroupMover(b, s.m.Units))
	sudo, sshd := hosttest.NewCaller(b, hosttest.AliceUID, 0), hosttest.NewCaller(b, 0, 0)
	round := func(b *testing.B) {
		next := time.NewTicker(6 * time.Millisecond)
		defer next.Stop()
		for range 500 {
			<-next.C
			if sudo.Ask(start.path, sudoAccount("alice")).Session == "" {
				b.Fatal(s.m.Log)
			}
			sudo.BeginSession("postgres")
			sudo.CloseConnection()
			<-next.C
			if !sudo.Ask(machine.path, sudoAccount("alice")).Allow {
				b.Fatal("it moves nobody")
			}
			<-next.C
			if !sshd.Ask(login.path, &wire.Account{Service: "sshd", User: "postgres"}).Allow {
				b.Fatal(s.m.Log)
			}
		}
	}
	round(b) // the first pays for what is warm after it
	start.percentiles()
	login.percentiles()
	machine.percentiles()
	for _, n := range []int{1, 100, 10_000} {
		b.Run(strconv.Itoa(n), func(b *testing.B) {
			s.addOtherGrants(stem, n)
			for b.Loop() {
				round(b)
			}
			sudo, sshd, floor := start.percentiles(), login.percentiles(), machine.percentiles()
			b.ReportMetric(milliseconds(sudo.p50), "sudo-p50-ms")
			b.ReportMetric(milliseconds(sudo.p99), "sudo-p99-ms")
			b.ReportMetric(milliseconds(sshd.p50), "sshd-p50-ms")
			b.ReportMetric(milliseconds(floor.p50), "floor-p50-ms")
			b.ReportMetric(milliseconds(floor.p99), "floor-p99-ms")
		})
	}
}
