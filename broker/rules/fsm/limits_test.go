package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func (dep *deployment) wantUsed(limit string, want float64) {
	dep.t.Helper()
	if got, listed := dep.state.LimitsUsed(dep.now)[limit]; got != want || !listed {
		dep.t.Fatalf("%s: %v is used, want %v", limit, got, want)
	}
}

// fill calls step the given number of times, which uses up a limit. It checks the limit's usage metric at three
// quarters and at the end.
func (dep *deployment) fill(limit string, steps int, step func(n int)) {
	dep.t.Helper()
	for n := 1; n <= steps; n++ {
		step(n)
		if 4*n == 3*steps || n == steps {
			dep.wantUsed(limit, float64(n)/float64(steps))
		}
	}
}

// wantAccessToEnd checks that a grant of alice's can still be revoked, and her key blocked.
func (dep *deployment) wantAccessToEnd(granted statement.Proof) {
	dep.t.Helper()
	dep.accept(dep.signEnd("dave", statement.Revoke, granted))
	dep.accept(dep.sign(statement.Block{Head: dep.head(statement.KindBlock, "dave"), Of: "alice",
		Keys: []statement.Key{publicKeyOf("alice")}, Why: "stolen"}, key("dave")))
}

func (dep *deployment) requestAndWithdraw(at statement.Time) (Decided, error) {
	asked := dep.signRequestWith(func(r *statement.Request) { r.At = at })
	decided, err := dep.file(asked)
	if err == nil {
		dep.accept(dep.signEnd("alice", statement.Withdraw, asked))
	}
	return decided, err
}

func (dep *deployment) mustRequestAndWithdraw(at statement.Time) {
	dep.t.Helper()
	if _, err := dep.requestAndWithdraw(at); err != nil {
		dep.t.Fatalf("%v", err)
	}
}

func TestEndedRequestsAreNotLimitedUnderOldRules(t *testing.T) {
	dep := newDeploymentUnder(t, 5)
	dep.skipDigests = true
	for range MaxEndedAhead + 1 {
		dep.mustRequestAndWithdraw(dep.now.Add(300 * statement.Day))
	}
}

func TestAccessCanBeEndedEvenAtTheLimitOnOpenRequestsOrReviews(t *testing.T) {
	for limit, c := range map[string]struct {
		role  func(*policy.Role)
		steps int
		step  func(*deployment) error
	}{
		"open_requests": {func(*policy.Role) {}, MaxOpen, func(dep *deployment) error {
			_, err := dep.file(dep.signRequest("alice", "web-deploy", "web1"))
			return err
		}},
		"open_reviews": {makeEmergency, MaxOpen, grantAndReturn},
	} {
		t.Run(limit, func(t *testing.T) {
			dep := newDeployment(t)
			dep.skipDigests = true
			dep.accept(dep.signRevision(changeRole("web-deploy", c.role)))
			first := dep.signRequest("alice", "web-deploy", "web1")
			dep.accept(first)
			dep.fill(limit, c.steps, func(n int) {
				if n == 1 {
					return
				}
				if err := c.step(dep); err != nil {
					t.Fatalf("step %d: %v", n, err)
				}
			})
			if err := c.step(dep); err == nil || !strings.Contains(err.Error(), fmt.Sprint(c.steps)) {
				t.Errorf("one more: %v", err)
			}
			dep.accept(dep.signRequest("erin", "web-deploy", "web1"))
			dep.wantAccessToEnd(first)
		})
	}
}

func makeEmergency(r *policy.Role) {
	r.Emergency = true
	r.Approvals = policy.Approvals{Count: 1, From: []policy.Name{"approvers"}}
}

func TestNumberOfGrantsRememberedForRolesTotalTimeLimitIsBounded(t *testing.T) {
	dep := newDeploymentWith(t, budget(statement.Day, policy.MaxPer))
	granted := dep.openGrant()
	for _, windows := range []int{maxWindows * 3 / 4, maxWindows} {
		earlier := usedWindow{From: dep.now - 1, Until: dep.now}
		dep.state.putUsage(&usage{Person: "alice", Role: "db-admin",
			Windows: slices.Repeat([]usedWindow{earlier}, windows)})
		dep.wantUsed("budget_windows", float64(windows)/maxWindows)
	}
	if err := dep.refuse(broker.Denied, dep.signRequest("alice", "db-admin", "db1")); !strings.Contains(err.Error(),
		fmt.Sprint(maxWindows)) {
		t.Error(err)
	}
	dep.accept(dep.signRequest("erin", "db-admin", "db1"))
	dep.wantAccessToEnd(granted)
}

// grantAndReturn opens a grant and returns it one second later. The error is the refusal of the request, if any.
func grantAndReturn(dep *deployment) error {
	asked := dep.signRequest("alice", "web-deploy", "web1")
	_, err := dep.file(asked)
	dep.now++
	if err == nil {
		dep.accept(dep.signEnd("alice", statement.Return, asked))
	}
	return err
}

func TestAccessCanBeEndedEvenWhenAHostHasReachedItsLimits(t *testing.T) {
	dep := newFourBrokers(t)
	dep.skipDigests = true
	granted := dep.openGrant()
	dep.fill("entries", MaxBreakglassSessions, func(n int) {
		dep.accept(dep.signReport("db1", breakglassReport(fmt.Sprint("e-", n), "c1", "c2")))
	})
	dep.fill("asks", maxSudoRequestsPerHost, func(n int) { dep.accept(dep.signReport("db1", commandRequestReport(requestCode(n), "alice"))) })
	proofs := dep.state.Chain().Proofs()
	dep.wantUsed("policy_size", float64(len(proofs[len(proofs)-1].Payload))/statement.MaxPolicy)
	dep.wantAccessToEnd(granted)
}

func TestUsersTimeSpentInARoleIsForgottenOnceNoLimitCanNeedIt(t *testing.T) {
	for rules, want := range map[int]int{5: 1, 6: 0} {
		dep := newDeploymentUnder(t, rules)
		dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) {
			r.Budget = policy.Budget{Time: 7200, Per: statement.Day}
		})))
		dep.openGrant()
		for _, kept := range []int{1, want} {
			dep.now = dep.now.Add(policy.MaxPer/2 + statement.Day)
			dep.accept(dep.signRevision(func(*policy.Document) {}))
			if len(dep.state.usage) != kept {
				t.Errorf("rules %d: the use of %d people is kept, want %d", rules, len(dep.state.usage), kept)
			}
		}
	}
}
