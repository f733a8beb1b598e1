package server

import (
	"crypto/ed25519"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/fleet"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

func TestMain(m *testing.M) {
	fleet.RunIfAsked()
	brokertest.RaiseParallelism()
	os.Exit(m.Run())
}

// reconnection is a scenario in which many hosts reconnect at once.
type reconnection struct {
	hosts int
	users int // the number of users in the policy

	missed int // events since the hosts lost their streams; 0 means that they also lost their state
}

// reconnectCost is the time and memory that a reconnection took.
type reconnectCost struct {
	// The time until the last host had its first heartbeat, and the CPU time of the broker and of the hosts.
	wall, broker, hosts time.Duration
	// The time from filing revocations that cover all hosts until the last host has received its own.
	revoked     time.Duration
	attempts    int
	grown, peak uint64  // the growth and the peak of the broker's memory, in MB
	live        float64 // the bytes of that growth that are still in use after garbage collection
}

func (c reconnectCost) String() string {
	return fmt.Sprintf("all fresh after %s; the broker's processor time %s, the hosts' %s; %d attempts; %d MB "+
		"more memory, %d at most",
		c.wall.Round(time.Millisecond), c.broker.Round(time.Millisecond), c.hosts.Round(time.Millisecond), c.attempts,
		c.grown, c.peak)
}

// measure reconnects all hosts at once, and returns the cost. Each host is covered by a few of the many open grants.
func (h reconnection) measure(t testing.TB) reconnectCost {
	t.Helper()
	s := newTestBroker(t, nil, nil)
	s.revise(withUsers(s, h.users))
	names := s.enrolAll(h.hosts)
	grant := func(by statement.Person, some []statement.HostName) broker.GrantID {
		return *s.mustSubmit(s.deployment.SignRequest(by, "web-deploy", some[0], 600, brokertest.Key(t),
			func(r *statement.Request) { r.Hosts = some })).Grant
	}
	for i := range min(h.hosts, 180) {
		grant("alice", names[i*h.hosts/180:min(h.hosts, i*h.hosts/180+20)])
	}
	var ends []broker.GrantID
	if h.missed > 0 {
		for some := range slices.Chunk(names, statement.MaxHosts) {
			ends = append(ends, grant("erin", some))
		}
	}
	s.must(s.publisher.Once())
	known := fleet.Config{Chain: s.deployment.Chain.Proofs()}
	if h.missed > 0 {
		after := s.events() - 1
		known.After = &after
		known.Seen = s.newestHead()
		s.addUnrelatedEvents(h.missed)
		s.must(s.publisher.Once())
	}
	hosts := s.startHosts(known, names)
	c := reconnectAll(hosts)
	if ends != nil {
		start := time.Now()
		s.proposeAll(len(ends), func(i int) statement.Proof { return s.endOf("dave", ends[i], statement.Revoke) })
		hosts.AwaitEnd()
		c.revoked = time.Since(start)
	}
	return c
}

// startHosts simulates enrolled hosts, ready to connect.
func (s *testBroker) startHosts(known fleet.Config, names []statement.HostName) *fleet.Fleet {
	s.t.Helper()
	hosts := make([]fleet.Host, len(names))
	for i, name := range names {
		hosts[i] = fleet.Host{Host: broker.Host{Name: name}, Identity: s.hosts[name]}
	}
	return fleet.Start(s.t, known, hosts)
}

// reconnectAll connects all hosts, and measures the cost until each has had its first heartbeat.
func reconnectAll(hosts *fleet.Fleet) (c reconnectCost) {
	var before, at runtime.MemStats
	debug.FreeOSMemory() // otherwise memory from an earlier measurement is reused and not counted
	runtime.ReadMemStats(&before)
	used := fleet.CPUTime()
	start := time.Now()
	cost := hosts.Connect()
	c.hosts = cost.CPU
	c.attempts = cost.Attempts
	c.wall = time.Since(start)
	c.broker = fleet.CPUTime() - used
	runtime.ReadMemStats(&at)
	had := before.Sys - before.HeapReleased
	has := at.Sys - at.HeapReleased
	c.grown = (has - min(had, has)) >> 20
	c.peak = peakMemory() >> 20
	runtime.GC()
	runtime.GC() // the second empties sync.Pools
	runtime.ReadMemStats(&at)
	c.live = float64(at.HeapAlloc+at.StackInuse) - float64(before.HeapAlloc+before.StackInuse)
	return c
}

// peakMemory is the most memory that this process ever had, in bytes.
func peakMemory() (most uint64) {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		panic(err)
	}
	for line := range strings.Lines(string(status)) {
		if _, err := fmt.Sscanf(line, "VmHWM: %d kB", &most); err == nil {
			return most << 10
		}
	}
	return 0
}

// proposeAll proposes n messages directly to raft, 32 at a time.
func (s *testBroker) proposeAll(n int, do func(i int) statement.Proof) {
	s.t.Helper()
	var all sync.WaitGroup
	for worker := range 32 {
		all.Go(func() {
			for i := worker; i < n; i += 32 {
				command, err := fsm.CommandFor(do(i), 0)
				if err == nil {
					_, err = s.node.Propose(s.t.Context(), command)
				}
				if err != nil && broker.KindOf(err) != broker.Missing {
					s.t.Error(err)
				}
			}
		})
	}
	all.Wait()
}

// enrolAll enrols n hosts directly through raft, which avoids the API's rate limits.
func (s *testBroker) enrolAll(n int) []statement.HostName {
	s.t.Helper()
	names := make([]statement.HostName, n)
	keys := make([]ed25519.PrivateKey, n)
	s.proposeAll(n, func(i int) statement.Proof {
		names[i] = statement.HostName(fmt.Sprintf("w%05d", i))
		var identity ssh.Signer
		keys[i], identity = brokertest.PrivateKey(s.t)
		return s.deployment.Enrolment(names[i], "web", identity)
	})
	for i, name := range names {
		s.hosts[name] = keys[i]
	}
	return names
}

// addUnrelatedEvents adds n events that concern no host.
func (s *testBroker) addUnrelatedEvents(n int) {
	s.t.Helper()
	s.proposeAll(n, func(int) statement.Proof {
		return s.deployment.SignRequest("alice", "web-deploy", "nowhere", 60, s.deployment.Keys["alice"], nil)
	})
}

// newestHead returns the log head in the newest published checkpoint.
func (s *testBroker) newestHead() *statement.LogHead {
	s.t.Helper()
	text, err := s.publisher.Read(logtree.PathCheckpoint)
	s.must(err)
	signed, err := logtree.Open(text, s.deployment.Chain.Deployment(), s.deployment.Chain.Current().LogKeys())
	s.must(err)
	return &signed.LogHead
}

// reconnections returns every scenario for a number of hosts, starting with the one in which they missed the least.
func reconnections(hosts int) (all []reconnection) {
	for _, missed := range []int{10, 1000, 0} {
		all = append(all, reconnection{hosts, 500, missed})
	}
	return all
}

func (h reconnection) String() string {
	if h.missed == 0 {
		return fmt.Sprint(h.hosts, " hosts that remember nothing")
	}
	return fmt.Sprint(h.hosts, " hosts that missed ", h.missed, " events")
}

// TestEveryHostGetsHeartbeatAfterMassReconnect checks that every host gets a beat, whatever it missed.
func TestEveryHostGetsHeartbeatAfterMassReconnect(t *testing.T) {
	all := reconnections(400)
	if !soak.On {
		all = []reconnection{{30, 50, 10}, {30, 50, 0}}
	}
	for _, h := range all {
		t.Logf("%s: %s", h, h.measure(t))
	}
}

// BenchmarkTenThousandHostsReconnectAtOnce simulates the hosts in processes of their own, on the same machine.
func BenchmarkTenThousandHostsReconnectAtOnce(b *testing.B) {
	for _, h := range reconnections(10_000) {
		b.Run(h.String(), func(b *testing.B) {
			for b.Loop() {
				c := h.measure(b)
				b.Log(c)
				b.ReportMetric(c.wall.Seconds(), "s-until-all-fresh")
				b.ReportMetric(c.broker.Seconds(), "broker-CPU-s")
				b.ReportMetric(c.hosts.Seconds(), "hosts-CPU-s")
				b.ReportMetric(float64(c.grown<<10)/float64(h.hosts), "KB-per-host")
				b.ReportMetric(c.live/1024/float64(h.hosts), "live-KB-per-host")
				b.ReportMetric(c.revoked.Seconds()*1000, "revoked-ms")
				b.ReportMetric(brokertest.SignAndVerifyMS(), "ed25519-ms")
				b.ReportMetric(brokertest.SignAndVerifyMS()*float64(h.hosts)/1000, "ed25519-s")
			}
		})
	}
}

// BenchmarkEventWithAThousandHostStreams is what an event costs the broker for each open host stream that it does not
// concern.
func BenchmarkEventWithAThousandHostStreams(b *testing.B) {
	s := newTestBroker(b, nil, nil)
	names := s.enrolAll(1000)
	s.must(s.publisher.Once())
	const events = 320
	cost := func() time.Duration {
		used := fleet.CPUTime()
		s.addUnrelatedEvents(events)
		s.untilHeartbeat(names[0], statement.Hash{}, nil) // it comes after them all
		return (fleet.CPUTime() - used) / events
	}
	alone := cost()
	s.startHosts(fleet.Config{Chain: s.deployment.Chain.Proofs()}, names).Connect()
	for b.Loop() {
		b.ReportMetric(float64(cost()-alone)/1000, "CPU-ns/host")
	}
}
