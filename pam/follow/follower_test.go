//go:build root

package follow

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/report"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/uplinktest"
)

// testFollower is a follower with a real ledger, reporter and uplink.
type testFollower struct {
	*Follower
	start, stop func() // stop also releases the ledger's lock
}

// newFollower returns a follower for the broker at address. The follower is not started yet.
func newFollower(m *hosttest.Machine, address string) *testFollower {
	m.T.Helper()
	files := m.AgentDir()
	clocks := m.Clock.Clock()
	log := m.Log.Logger()
	l, err := ledger.Open(ledger.Config{AgentDir: files, RunDir: filepath.Join(m.Dir, "run"),
		EnforcingDir: filepath.Join(m.Dir, "enforcing"), MachineID: hosttest.MachineID, BootID: m.BootID,
		Limits: ledger.DefaultLimits(), Clock: clocks, Random: rand.Reader, Log: log})
	if err != nil {
		m.T.Fatal(err)
	}
	reporter, err := report.New(report.Config{Host: l, Identity: l.Enrolment().Identity, AgentDir: files, Clock: clocks, Log: log})
	if err != nil {
		m.T.Fatal(err)
	}
	f := &testFollower{Follower: New(Config{Ledger: l, AgentDir: files, Reports: reporter, Uplink: uplinktest.Start(m.T),
		Broker: address, MachineID: hosttest.MachineID, HostKeys: hosttest.ReadHostKeys, Clock: clocks, Log: log})}
	ctx, cancel := context.WithCancel(m.T.Context())
	var running sync.WaitGroup
	f.start = func() { running.Go(func() { f.Run(ctx) }) }
	f.stop = sync.OnceFunc(func() { cancel(); running.Wait(); _ = l.Close() })
	m.T.Cleanup(f.stop)
	return f
}

func startFollower(m *hosttest.Machine, b *hosttest.ScriptedBroker) *testFollower {
	m.T.Helper()
	f := newFollower(m, b.Address())
	f.start()
	return f
}

func TestStreamErrorDecidesWhetherTheHostStartsOverOrSwitchesBroker(t *testing.T) {
	for why, want := range map[error]struct {
		fromBeginning bool
		skipped       int
	}{
		ledger.ErrStartOver: {true, 0}, ledger.ErrOldEpoch: {false, 1}, ledger.ErrInvalidRemoval: {false, 1},
		storage.RemovedError{}: {false, 0},
	} {
		f := &Follower{position: hosttest.Index(7)}
		f.prepareNextStream(fmt.Errorf("wrapped: %w", why))
		if (f.position == nil) != want.fromBeginning || f.skipBrokers != want.skipped {
			t.Errorf("%v: position %v, %d brokers skipped", why, f.position, f.skipBrokers)
		}
	}
}

func TestHostRefusesABrokerWhoseKeyIsNotInThePolicy(t *testing.T) {
	d := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, d)
	_, other, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	b := hosttest.NewScriptedBroker(t, d, other)
	startFollower(m, b)
	wait.For(t, "refusing to talk", func() bool {
		return strings.Contains(m.Log.String(), "the broker's key is not in the policy")
	})
	if b.Watches() != 0 || len(b.Kinds()) != 0 {
		t.Error("spoke with it all the same")
	}
}

// Frames that a broker sends without a pause are read at a limited rate; a whole list of live grants is read at once.
func TestBrokerStreamFramesAreReadAtLimitedRate(t *testing.T) {
	clock := &hosttest.FakeClock{}
	var waited time.Duration
	c := clock.Clock()
	c.After = func(d time.Duration) <-chan time.Time {
		waited += d
		clock.Pass(d)
		done := make(chan time.Time, 1)
		done <- time.Time{}
		return done
	}
	p := newFrameLimiter(c)
	for range frameBurst {
		p.wait(t.Context())
	}
	if waited != 0 {
		t.Errorf("waited %v in a burst", waited)
	}
	for range 10 * framesPerSecond {
		p.wait(t.Context())
	}
	if waited < 8*time.Second {
		t.Errorf("ten seconds' frames in %v", waited)
	}
}
