//go:build lab && slow

package lab

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// Two stewards change the policy at the same moment, 50 times, and then one of them runs 20 commands in parallel.
// Meanwhile alice logs in again and again.
func TestLoginsKeepWorkingDuringConcurrentPolicyChanges(t *testing.T) {
	parallel(t)
	s := fullLab{labtest.Up(t, "--brokers", "3")}
	s.addSecondSteward(t)
	s.grant(t, "alice", "db-admin@db1", "1h", "bob")
	s.awaitLoginTo(t, "alice", "postgres@db1")
	logins := s.Begin(t, "alice", "sh", "-ec", `for n in $(seq 10000); do
		ssh -o BatchMode=yes postgres@db1 true
		if [ -e /tmp/enough ]; then echo "$n logins"; exit; fi
	done; exit 1`)

	s.raceStewards(t, 50)
	s.As(t, "dave", "sh", "-c", "seq 20 | xargs -P 20 -I N pim-ssh host label db1 keyN=set --yes").Want(t, 0)
	labels := s.pim(t, "carol", "host", "list", "db1", "--json").Want(t, 0).Out
	if got := strings.Count(labels, `:"set"`); got != 20 {
		t.Errorf("%d of 20 labels are in force: %s", got, labels)
	}

	s.Exec(t, "desk", "touch", "/tmp/enough").Want(t, 0)
	t.Log(logins.Wait(t, timeout).Want(t, 0).Out)
	s.grant(t, "erin", "web-deploy@web1", "10m")
	s.awaitLoginTo(t, "erin", "deploy@web1")
	s.pim(t, "frank", "audit", "verify").Want(t, 0)
}

// addSecondSteward makes carol a steward, with her own copy of policy.yaml.
func (s fullLab) addSecondSteward(t *testing.T) {
	t.Helper()
	s.revise(t, "people: [dave]", "people: [carol, dave]")
	s.Exec(t, "desk", "install", "-o", "carol", "/home/dave/policy.yaml", "/home/carol").Want(t, 0)
}

func (s fullLab) awaitLoginTo(t *testing.T, user, destination string) {
	t.Helper()
	wait.Within(t, user+"'s login to "+destination, timeout, func() bool { return s.ssh(t, user, destination, "true").Code == 0 })
}

// raceStewards has dave and carol each add a group at the same time, in every round. Whoever loses the race repeats the
// command. Afterwards the policy must have every group.
func (s fullLab) raceStewards(t *testing.T, rounds int) {
	t.Helper()
	stewards := []string{"dave", "carol"}
	lost := 0
	for round := range rounds {
		addGroup := func(steward string) labtest.Result {
			return s.pim(t, steward, "policy", "edit", fmt.Sprintf("groups.race-%s-%d=[mallory]", steward, round), "--yes")
		}
		results := make([]labtest.Result, len(stewards))
		var both sync.WaitGroup
		for i, steward := range stewards {
			both.Go(func() { results[i] = addGroup(steward) })
		}
		both.Wait()

		for i, result := range results {
			if result.Code != 0 {
				lost++
				wantSaid(t, result.Want(t, 7), "someone else changed the policy first")
				addGroup(stewards[i]).Want(t, 0)
			}
		}
	}

	t.Logf("%d of %d rounds had a loser", lost, rounds)
	if lost == 0 {
		t.Error("the commands never overlapped")
	}
	inForce := s.pim(t, "frank", "policy", "show").Want(t, 0).Out
	if got := strings.Count(inForce, `"race-`); got != 2*rounds {
		t.Errorf("%d of %d changes are in force:\n%s", got, 2*rounds, inForce)
	}
}
