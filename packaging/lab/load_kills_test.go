//go:build lab && slow

package lab

import (
	"math"
	mathrand "math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// TestBrokersLoseNoAcknowledgedWriteUnderKillsAndPartitions kills brokers, freezes them and cuts their network in every
// way while people file statements. No answered statement may be lost or recorded twice, no command may fail because of
// a kill, and all brokers must have the same state. A broker that reaches no majority must answer nothing while the
// others go on. BenchmarkNextLeader measures how soon the next write is answered.
func TestBrokersLoseNoAcknowledgedWriteUnderKillsAndPartitions(t *testing.T) {
	parallel(t)
	// Hosts are not needed here.
	s := fullLab{labtest.Up(t, "--brokers", "3", "--off", "db1", "--off", "web1")}
	seed := randomSeed(t)
	c := newLoad(t, s)
	if !soak.On {
		c.maxBackoff = 4 * time.Second
	}
	c.start(seed)
	t.Run("killed", func(t *testing.T) { c.killBrokers(t, mathrand.New(mathrand.NewPCG(seed, 9))) })
	t.Run("apart", func(t *testing.T) { c.partitions(t, mathrand.New(mathrand.NewPCG(seed, 10))) })
	c.awaitBrokers(t)
	c.checkAuditLogs(t)
}

// killBrokers repeatedly kills the leader, each time at a random step in the handling of a message. It then kills all
// brokers at once.
func (c *load) killBrokers(t *testing.T, draw *mathrand.Rand) {
	leaders := 2
	all := 1
	if soak.On {
		leaders = 200
		all = 50
	}
	typed := c.repeatCommands(t, "erin")
	took, hit := c.killLeaders(t, draw, leaders)
	t.Logf("leader killed %d times, with %d statements under way: next answer p50 %v, max %v", leaders, hit,
		took[len(took)/2], took[len(took)-1])
	t.Logf("erin's own commands meanwhile: %d, none failed", typed())
	took = nil
	hit = 0
	for range all {
		var pids []int
		for _, b := range brokers {
			pids = append(pids, c.running(t, b, "/usr/sbin/pim-brokerd run")...)
		}
		killed, underWay := c.killAtStep(t, draw, pids)
		hit += underWay
		wait.Within(t, "an answer", time.Minute, func() bool { return c.nextAnswerAfter(killed) != 0 })
		took = append(took, c.nextAnswerAfter(killed))
		c.awaitBrokers(t)
		c.busy.Lock()
		c.wantSameAuditLog(t)
		c.busy.Unlock()
	}
	slices.Sort(took)
	t.Logf("all three killed at once %d times, with %d statements under way: same digest after each; next answer p50 "+
		"%v, max %v",
		all, hit, took[len(took)/2].Round(time.Millisecond), took[len(took)-1].Round(time.Millisecond))
}

// killLeaders kills the current leader the given number of times. It returns the sorted delays until the next answer,
// and the total number of messages that were in flight at the kills.
func (c *load) killLeaders(t testing.TB, draw *mathrand.Rand, times int) (took []time.Duration, hit int) {
	t.Helper()
	leader := c.leader(t)
	for range times {
		killed, underWay := c.killAtStep(t, draw, c.running(t, leader, "/usr/sbin/pim-brokerd run"))
		hit += underWay
		wait.Within(t, "an answer", time.Minute, func() bool { return c.nextAnswerAfter(killed) != 0 })
		took = append(took, c.nextAnswerAfter(killed).Round(time.Millisecond))
		leader = c.awaitBrokers(t, leader)
	}
	slices.Sort(took)
	return took, hit
}

// repeatCommands has a user request and return grants on desk in a loop. The returned function stops the loop, fails the
// test if a command failed, and returns the number of commands.
func (s fullLab) repeatCommands(t *testing.T, user string) (done func() int) {
	t.Helper()
	const line = `n=400; while [ ! -e /tmp/enough ]; do n=$((n+1)); sleep 0.3
  id=$(pim-ssh request web-deploy@web1 --for ${n}s --why load --no-wait --quiet) && echo asked && pim-ssh cancel "g-${id#r-}" --no-wait --quiet >/dev/null && echo returned || echo failed $?
done`
	typing := s.BeginLab(t, "as", user, "--", "sh", "-c", line)
	typing.Expect(t, "returned", time.Minute)
	return func() int {
		t.Helper()
		s.Exec(t, "desk", "touch", "/tmp/enough").Want(t, 0)
		output := typing.Wait(t, time.Minute).Want(t, 0).Out
		if strings.Contains(output, "failed") {
			t.Errorf("a person's command failed:\n%s", output)
		}
		return strings.Count(output, "\n")
	}
}

// requestStep is a step of a signed message's round trip to a broker.
type requestStep int

// These are the steps that the client can observe. The broker handles the message between sent and answering.
const (
	connected requestStep = iota
	sent
	answering
	anyStep // at any time, regardless of messages
)

// stepKill is a pending kill, which happens when the next message reaches the step at.
type stepKill struct {
	at   requestStep
	once sync.Once
	kill func()
}

// atStep runs the pending kill, if there is one for this step.
func (c *load) atStep(at requestStep) {
	if s := c.kill.Load(); s != nil && s.at == at {
		s.once.Do(s.kill)
	}
}

// killAtStep kills the given processes at a random point while a message is being submitted. It favours the first
// milliseconds after sending, when the broker writes to disk. It returns the time of the kill and how many messages were
// in flight.
func (c *load) killAtStep(t testing.TB, draw *mathrand.Rand, pids []int) (killed time.Time, underWay int) {
	t.Helper()
	// The pause is between 50 µs and 26 ms, uniform on a logarithmic scale.
	at := sent
	pause := time.Duration(50*math.Exp2(9*draw.Float64())) * time.Microsecond
	switch n := draw.IntN(20); {
	case n < 2:
		at = connected
		pause = 0
	case n < 5:
		at = answering
		pause = 0
	case n < 7:
		at = anyStep
		pause = time.Duration(draw.IntN(300)) * time.Millisecond
	case n < 8:
		pause = 0
	}
	done := make(chan struct{})
	kill := func() {
		for _, pid := range pids {
			if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
				t.Errorf("killing %d: %v", pid, err)
			}
		}
		killed = time.Now()
		underWay = int(c.underWay.Load())
		close(done)
	}
	hit := kill
	if pause > 0 {
		hit = func() { time.AfterFunc(pause, kill) }
	}
	if at == anyStep {
		hit()
	} else {
		c.kill.Store(&stepKill{at: at, kill: hit})
		defer c.kill.Store(nil)
	}
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("no statement reached the step at which to kill")
	}
	return killed, underWay
}
