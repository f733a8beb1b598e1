//go:build lab && slow

package lab

import (
	mathrand "math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/packaging/test/wait"
)

// partitions freezes the leader and partitions the brokers' network in various ways. It checks that each fault causes
// few elections.
func (c *load) partitions(t *testing.T, draw *mathrand.Rand) {
	freezes := []time.Duration{4 * time.Second}
	some := partitions
	if soak.On {
		freezes = []time.Duration{time.Second, 5 * time.Second, time.Minute}
	} else { // pick one partition that deposes the leader, and one that does not
		some = []partition{partitions[draw.IntN(firstWithNewLeader)],
			partitions[firstWithNewLeader+draw.IntN(len(partitions)-firstWithNewLeader)]}
	}
	for _, length := range freezes {
		t.Run("the leader is frozen for "+length.String(), func(t *testing.T) { c.freezeLeader(t, length) })
	}
	for _, r := range some {
		t.Run(r.sentence, func(t *testing.T) { c.cutNetwork(t, r) })
	}
	t.Run("a follower's network comes and goes", func(t *testing.T) {
		c.flapNetwork(t, draw, theOthers(c.leader(t))[draw.IntN(2)], 0)
	})
	t.Run("the leader's network comes and goes", func(t *testing.T) { c.flapNetwork(t, draw, c.leader(t), 1) })
}

// leaderChanges is what the brokers' journals say about elections: how often a broker became leader, and the newest
// Raft term.
type leaderChanges struct {
	leaders int
	term    uint64
}

var leadsLine = regexp.MustCompile(`(?m)msg=leadership .*leads=true term=([0-9]+)$`)

func (s fullLab) leaderChanges(t testing.TB) leaderChanges {
	t.Helper()
	var all leaderChanges
	for _, b := range brokers {
		for _, line := range leadsLine.FindAllStringSubmatch(s.Journal(t, b, "pim-brokerd"), -1) {
			term, err := strconv.ParseUint(line[1], 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			all.leaders++
			all.term = max(all.term, term)
		}
	}
	return all
}

// wantFewElections checks that, since before, there have been no more than most new leaders, and twice as many terms. An
// election that nobody wins also starts a term.
func (s fullLab) wantFewElections(t testing.TB, before leaderChanges, most int) {
	t.Helper()
	now := s.leaderChanges(t)
	begun := now.leaders - before.leaders
	terms := now.term - before.term
	t.Logf("%d new leaders, %d terms", begun, terms)
	if !soak.On {
		most += 3 // on a busy machine, a leader may lose contact with its followers
	}
	if begun > most || terms > uint64(2*most) {
		t.Errorf("%d new leaders and %d terms, want %d leaders at most", begun, terms, most)
	}
}

func (s fullLab) signal(t testing.TB, broker string, what syscall.Signal) {
	t.Helper()
	for _, pid := range s.running(t, broker, "/usr/sbin/pim-brokerd run") {
		if err := syscall.Kill(pid, what); err != nil {
			t.Fatal(err)
		}
	}
}

// freezeLeader pauses the leader's process for length. When it resumes, it must not answer from its stale state, not
// even the requests that queued up meanwhile.
func (c *load) freezeLeader(t *testing.T, length time.Duration) {
	leader := c.awaitBrokers(t)
	before := c.leaderChanges(t)
	c.signal(t, leader, syscall.SIGSTOP)
	defer c.signal(t, leader, syscall.SIGCONT)
	froze := time.Now()
	over := time.After(length)
	if length > 3*time.Second {
		c.awaitNewLeader(t, leader)
		t.Logf("another broker led after %v", time.Since(froze).Round(time.Millisecond))
		c.mustAcceptAt(t, theOthers(leader))
	}
	var asking sync.WaitGroup
	time.Sleep(time.Until(froze.Add(length - 100*time.Millisecond)))
	for range 8 { // these reads queue up in the frozen leader's sockets
		asking.Go(func() { c.readAt(leader) })
	}
	<-over
	c.signal(t, leader, syscall.SIGCONT)
	thawed := time.Now()
	asking.Wait()
	if length > 3*time.Second {
		wait.Within(t, leader+" to step down", time.Minute, func() bool {
			return !c.leads(t, leader)
		})
	}
	c.awaitAllBrokers(t, thawed)
	c.wantFewElections(t, before, 1)
}

// awaitNewLeader waits until another broker leads.
func (c *load) awaitNewLeader(t *testing.T, leader string) {
	t.Helper()
	wait.Within(t, "somebody else to lead", time.Minute, func() bool {
		return slices.ContainsFunc(theOthers(leader), func(b string) bool { return c.leads(t, b) })
	})
}

// mustAcceptAt checks that each of the given brokers accepts a request. It addresses them directly, because a client
// that picks a dead broker cannot tell it from a slow one, and may wait longer.
func (c *load) mustAcceptAt(t *testing.T, which []string) {
	t.Helper()
	for _, b := range which {
		asked := c.deployment.SignRequest("erin", "web-deploy", "web1", 60, c.deployment.Keys["erin"], nil)
		if err := c.fileBy(c.client("erin", b+":7443"), asked); err != nil {
			t.Errorf("%s did not accept a request: %v", b, err)
		}
	}
}

// partition is one way in which brokers cannot reach each other.
type partition struct {
	sentence string
	cut      func(s fullLab, t *testing.T, leader, one, other string)
	// Returns the broker that can no longer reach a majority or the leader; nil if there is none.
	silenced  func(leader, one string) string
	newLeader bool // whether another broker must become the leader
}

func silencesLeader(leader, _ string) string { return leader }

func silencesOne(_, one string) string { return one }

// firstWithNewLeader is the index of the first partition after which another broker must lead.
const firstWithNewLeader = 4

var partitions = []partition{
	{"the followers do not hear each other", func(s fullLab, t *testing.T, _, one, other string) {
		s.CutTo(t, one, other)
		s.CutTo(t, other, one)
	}, nil, false},
	{"the leader and a follower do not hear each other", func(s fullLab, t *testing.T, leader, one, _ string) {
		s.CutTo(t, leader, one)
		s.CutTo(t, one, leader)
	}, silencesOne, false},
	{"a follower does not hear the leader", func(s fullLab, t *testing.T, leader, one, _ string) {
		s.CutTo(t, leader, one)
	}, silencesOne, false},
	{"the leader does not hear a follower", func(s fullLab, t *testing.T, leader, one, _ string) {
		s.CutTo(t, one, leader)
	}, silencesOne, false},
	{"nobody hears the leader", func(s fullLab, t *testing.T, leader, one, other string) {
		s.CutTo(t, leader, one)
		s.CutTo(t, leader, other)
	}, silencesLeader, true},
	{"the leader hears nobody", func(s fullLab, t *testing.T, leader, one, other string) {
		s.CutTo(t, one, leader)
		s.CutTo(t, other, leader)
	}, silencesLeader, true},
	{"the leader has no network", func(s fullLab, t *testing.T, leader, _, _ string) { s.Cut(t, leader) },
		silencesLeader, true},
}

func (c *load) cutNetwork(t *testing.T, r partition) {
	c.awaitBrokers(t)
	before := c.leaderChanges(t)
	leader := c.leader(t)
	rest := theOthers(leader)
	most := 0
	heal := sync.OnceFunc(func() {
		for _, b := range brokers {
			c.Heal(t, b)
		}
	})
	defer heal()
	r.cut(c.fullLab, t, leader, rest[0], rest[1])
	cut := time.Now()
	silenced := ""
	if r.silenced != nil {
		silenced = r.silenced(leader, rest[0])
	}
	if r.newLeader {
		most = 1
		c.awaitNewLeader(t, leader)
	}
	c.mustAcceptAt(t, theOthers(silenced))
	t.Logf("the others took statements %v after the cut", time.Since(cut).Round(time.Millisecond))
	time.Sleep(time.Until(cut.Add(4 * time.Second)))
	c.mustAcceptAt(t, theOthers(silenced))
	if silenced != "" && c.readsAnsweredAfter(silenced, cut) > 0 {
		t.Errorf("%s has no majority, or no leader, within reach and answered reads", silenced)
	}
	if silenced == leader && c.leads(t, leader) {
		t.Errorf("%s leads on", leader)
	}
	heal()
	c.awaitAllBrokers(t, time.Now())
	c.wantFewElections(t, before, most)
}

// awaitAllBrokers waits until every broker answers again.
func (c *load) awaitAllBrokers(t *testing.T, since time.Time) {
	t.Helper()
	for _, b := range brokers {
		wait.Within(t, "an answer from "+b, time.Minute, func() bool { return c.readsAnsweredAfter(b, since) > 0 })
	}
	wait.Within(t, "an answer to a statement", time.Minute, func() bool { return c.nextAnswerAfter(since) != 0 })
	t.Logf("all answer again after %v", time.Since(since).Round(time.Millisecond))
}

// flapNetwork repeatedly cuts and restores a broker's network, for times both shorter and longer than the election
// timeout. each is the number of leader changes allowed per cut.
func (c *load) flapNetwork(t *testing.T, draw *mathrand.Rand, b string, each int) {
	c.awaitBrokers(t)
	before := c.leaderChanges(t)
	length := 2 * time.Second
	if soak.On {
		length = time.Minute
	}
	flaps := 0
	for end := time.Now().Add(length); time.Now().Before(end); flaps++ {
		c.Cut(t, b)
		time.Sleep(time.Duration(100+draw.IntN(900)) * time.Millisecond)
		c.Heal(t, b)
		time.Sleep(time.Duration(100+draw.IntN(900)) * time.Millisecond)
	}
	t.Logf("%d times", flaps)
	c.awaitAllBrokers(t, time.Now())
	c.wantFewElections(t, before, flaps*each+1) // allow one more for a busy machine
}
