//go:build lab && slow

package lab

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

var brokers = []string{"b1", "b2", "b3"}

// TestThreeBrokerClusterSurvivesCrashesAndPartitions checks what a deployment with three brokers must withstand, all on
// one lab.
func TestThreeBrokerClusterSurvivesCrashesAndPartitions(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t, "--brokers", "3", "--off", "web1")}
	for _, step := range []struct {
		sentence string
		run      func(fullLab, *testing.T)
	}{
		{"what a role can demand", fullLab.roleDemands},
		{"a broker killed -9 in the middle of a request, again and again: the person's one command ends in exactly " +
			"one grant", fullLab.killDuringRequests},
		{"a partitioned leader answers nothing, and hosts do not count it as contact; afterwards everything works as " +
			"before", fullLab.partitionedLeader},
		{"with the power of a broker's machine gone, commands go on, and a revocation reaches the hosts through " +
			"those that are left", fullLab.powerLoss},
	} {
		t.Run(step.sentence, func(t *testing.T) { step.run(s, t) })
	}
}

// leader waits until a broker reports that it is the leader, and returns its name.
func (s fullLab) leader(t testing.TB) string {
	t.Helper()
	var leader string
	wait.Within(t, "a leader", time.Minute, func() bool {
		for _, b := range brokers { // a machine that is off does not answer
			if s.leads(t, b) {
				leader = b
				return true
			}
		}
		return false
	})
	return leader
}

// leads reports whether a broker's systemd status says that it is the leader. A frozen broker still shows its last
// status.
func (s fullLab) leads(t testing.TB, broker string) bool {
	t.Helper()
	return s.Exec(t, broker, "systemctl", "show", "-p", "StatusText", "--value", "pim-brokerd").Out == "leads\n"
}

func theOthers(but string) []string {
	return slices.DeleteFunc(slices.Clone(brokers), func(b string) bool { return b == but })
}

// kill9 sends SIGKILL to processes from outside their machine. systemd restarts a killed broker after a second.
func kill9(t testing.TB, pids []int) {
	t.Helper()
	for _, pid := range pids {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
	}
}

// awaitBrokers waits until the given brokers, or all by default, are running and there is a leader, which it returns. It
// also resets systemd's failure count for them.
func (s fullLab) awaitBrokers(t testing.TB, which ...string) (leader string) {
	t.Helper()
	if len(which) == 0 {
		which = brokers
	}
	for _, b := range which {
		wait.Within(t, b+" runs", time.Minute, func() bool {
			return s.Exec(t, b, "sh", "-c",
				"systemctl is-active -q pim-brokerd && systemctl reset-failed pim-brokerd").Code == 0
		})
	}
	return s.leader(t)
}

// killDuringRequests has alice submit requests, half of which bob approves, while it kills the leader or a follower at
// random moments. It continues until enough kills have hit a running command. Each command must result in exactly one
// request and one grant.
func (s fullLab) killDuringRequests(t *testing.T) {
	before := len(s.logOf(t, s.leader(t)))
	count := func() (requests, grants int) {
		for index, e := range s.logOf(t, s.leader(t)) {
			switch {
			case index < uint64(before):
			case e.Kind == "RequestFiled":
				requests++
			case e.Kind == "GrantOpened":
				grants++
			}
		}
		return requests, grants
	}
	moments := rand.New(rand.NewPCG(3, 20))
	var took []time.Duration
	inside := 0 // commands that were running when a broker was killed
	asked := 0
	leader := s.leader(t)
	hits := 3
	if soak.On {
		hits = 20
	}
	for ; inside < hits && asked < 15*hits; asked++ {
		i := asked
		victim := leader
		if i%4 >= 2 {
			victim = theOthers(victim)[i%2]
		}
		role := "web-deploy@web1"
		why := fmt.Sprintf("kill %d.", i)
		if i%2 == 1 {
			role = "db-admin@db1"
		}
		pids := s.running(t, victim, "/usr/sbin/pim-brokerd run")
		begun := time.Now()
		asking := s.BeginLab(t, "as", "alice", "--", "pim-ssh", "request", role, "--for", "10m", "--why", why)
		if i%2 == 1 {
			asking.Expect(t, "waiting for", time.Minute)
			id, _, _ := strings.Cut(asking.Output(), "\n")
			approving := s.BeginLab(t, "as", "bob", "--", "pim-ssh", "approve", "--yes", "--quiet", id)
			killAfter(t, pids, time.Duration(moments.IntN(160))*time.Millisecond)
			inside += underWay(asking)
			approving.Wait(t, time.Minute).Want(t, 0)
		} else {
			killAfter(t, pids, time.Duration(moments.IntN(160))*time.Millisecond)
			inside += underWay(asking)
		}
		asking.Wait(t, time.Minute).Want(t, 0)
		took = append(took, time.Since(begun))
		leader = s.awaitBrokers(t, victim)
	}
	slices.Sort(took)
	t.Logf("%d commands, %d of them under way when a broker was killed: median %v, longest %v", asked, inside,
		took[asked/2].Round(time.Millisecond), took[asked-1].Round(time.Millisecond))
	wait.Within(t, "the last grant on the leader's disk", time.Minute, func() bool {
		_, grants := count()
		return grants >= asked
	})
	if requests, grants := count(); inside < hits || requests != asked || grants != asked {
		t.Errorf("%d commands became %d requests and %d grants", asked, requests, grants)
	}
}

func killAfter(t *testing.T, pids []int, pause time.Duration) {
	t.Helper()
	time.Sleep(pause)
	kill9(t, pids)
}

// underWay returns 1 if a command is still running, and otherwise 0.
func underWay(asking *labtest.Session) int {
	if asking.Ended() {
		return 0
	}
	return 1
}

// beatEvery is the interval between a broker's heartbeats to hosts.
const beatEvery = 5 * time.Second

// partitionedLeader disconnects both followers, so that users and hosts can reach only the leader. It checks that the
// leader then answers nobody.
func (s fullLab) partitionedLeader(t *testing.T) {
	s.awaitBrokers(t)
	leader := s.leader(t)
	for _, b := range theOthers(leader) {
		s.Cut(t, b)
	}
	var asking []*labtest.Session // run these concurrently, because each waits a long time
	for _, words := range []string{"account whoami", "inbox", "request web-deploy@web1 --for 5m --why cut --no-wait"} {
		asking = append(asking, s.BeginLab(t, "as", "alice", "--", "sh", "-c", "pim-ssh "+words+" 2>/dev/null"))
	}
	received := func() string { return string(read(t, filepath.Join(s.Tree(t, "db1"), "var/lib/pim-ssh/host/heard"))) }
	// Wait first, because a heartbeat from before the partition may still be in flight.
	wait.Within(t, "the leader to step down", time.Minute, func() bool { return !s.leads(t, leader) })
	last := received()
	if wait.Poll(2*beatEvery, func() bool { return received() != last }) {
		t.Error("db1 counted a leader without a majority as contact")
	}
	for _, s := range asking {
		if got := s.Wait(t, time.Minute).Want(t, 69); got.Out != "" {
			t.Errorf("a leader without a majority answers\n%s", got.Out)
		}
	}
	healed := time.Now()
	for _, b := range theOthers(leader) {
		s.Heal(t, b)
	}
	wait.Within(t, "an answer", time.Minute, func() bool { return s.pim(t, "alice", "account", "whoami").Code == 0 })
	t.Logf("answers again %v after the network was whole", time.Since(healed).Round(time.Millisecond))
	wait.Within(t, "contact on db1", time.Minute, func() bool { return received() != last })
}

// powerLoss switches off b1, which every user's pim-ssh tries first, and checks that commands still work. Unlike a dead
// process, a dead machine does not refuse connections.
func (s fullLab) powerLoss(t *testing.T) {
	id := s.grant(t, "erin", "db-admin@db1", "10m", "bob")
	s.awaitSuccess(t, "db1", "erin", "sudo -n -u postgres true")
	s.BeginLab(t, "exec", "db1", "--as", "erin", "--", "sudo", "-n", "-u", "postgres", "sleep", "7777")
	s.awaitRunning(t, "db1", "sleep 7777")
	s.KillMachine(t, "b1")
	s.pim(t, "dave", "revoke", id, "--no-wait").Want(t, 0)
	revoked := time.Now()
	wait.Within(t, "the end of what runs", time.Minute, func() bool {
		return len(s.running(t, "db1", "sleep 7777")) == 0
	})
	t.Logf("gone %v after the revocation was acknowledged, with the power of b1 just gone",
		time.Since(revoked).Round(time.Millisecond))
	s.pim(t, "alice", "account", "whoami").Want(t, 0) // this tries b1 first
	s.Start(t, "b1")
	s.awaitBrokers(t)
}
