package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func budget(time, per statement.Seconds) func(*policy.Document, *policy.Role) {
	return func(_ *policy.Document, r *policy.Role) { r.Budget = policy.Budget{Time: time, Per: per} }
}

func (dep *deployment) signRequestFor(d statement.Seconds) statement.Proof {
	return dep.signRequestWith(func(r *statement.Request) { r.Duration = d })
}

func TestRoleCanLimitTheTotalDurationOfAUsersGrants(t *testing.T) {
	dep := newDeploymentWith(t, budget(2*3600, statement.Day))
	first := dep.signRequestFor(3600)
	dep.fileAndApprove(first, "bob")
	refuseBecause(t, dep, broker.Denied, dep.signRequestFor(3601),
		"only 1h0m0s of the time budget is left: role db-admin allows 2h0m0s per 24h0m0s, and alice has used 1h0m0s and requests 1h0m1s more")
	dep.now += 1800
	dep.accept(dep.signEnd("alice", statement.Return, first)) // half of it was not used
	if used := dep.state.Used(Signer{Person: "alice"}, "db-admin", statement.Day, dep.now); used != 1800 {
		t.Errorf("used %d s", used)
	}
	second := dep.signRequestFor(5400)
	dep.fileAndApprove(second, "bob")
	dep.accept(dep.signEnd("carol", statement.Revoke, second)) // at once
	third := dep.signRequestFor(5400)
	dep.fileAndApprove(third, "bob")
	refuseBecause(t, dep, broker.Denied, dep.signRequestFor(1), "0s left")
	dep.now = startTime.Add(statement.Day + 900) // a quarter of an hour of the first has left the day
	dep.accept(dep.signRequestFor(900))
	refuseBecause(t, dep, broker.Denied, dep.signRequestWith(func(r *statement.Request) {
		r.Duration = 901
		r.Hosts = []statement.HostName{"db2"}
	}), "only 15m0s of the time budget is left")
	if used := dep.state.Used(Signer{Person: "erin"}, "db-admin", statement.Day, dep.now); used != 0 {
		t.Errorf("erin used %d s", used)
	}
}

// Of two requests that each fit into the budget, only one is granted.
func TestRolesTimeLimitIsCheckedAgainWhenRequestIsGranted(t *testing.T) {
	dep := newDeploymentWith(t, budget(3600, statement.Day))
	one := dep.signRequestFor(3600)
	other := dep.signRequestWith(func(r *statement.Request) {
		r.Duration = 3600
		r.Hosts = []statement.HostName{"db2"}
	})
	dep.accept(one)
	dep.accept(other)
	dep.accept(dep.signApproval("bob", one))
	refuseBecause(t, dep, broker.Denied, dep.signApproval("bob", other), "allows 1h0m0s per 24h0m0s")
	data, err := EncodeState(dep.state)
	if err != nil {
		t.Fatal(err)
	}
	if s, err := DecodeState(data); err != nil || s.Used(Signer{Person: "alice"}, "db-admin", statement.Day, dep.now) != 3600 ||
		s.Digest() != dep.state.Digest() {
		t.Errorf("the state from a snapshot lacks it: %v", err)
	}
}

// One policy completes the quorum of two requests that each fit into the budget.
func TestRequestsGrantedByAPolicyChangeStayWithinRolesTotalTimeLimit(t *testing.T) {
	dep := newDeploymentWith(t, func(doc *policy.Document, r *policy.Role) {
		budget(3600, statement.Day)(doc, r)
		r.Approvals.Count = 2
	})
	one := dep.signRequestFor(1800)
	other := dep.signRequestWith(func(r *statement.Request) {
		r.Duration = 1801
		r.Hosts = []statement.HostName{"db2"}
	})
	dep.fileAndApprove(one, "bob")
	dep.fileAndApprove(other, "bob")
	dep.accept(dep.signRevision(changeRole("db-admin", func(r *policy.Role) { r.Approvals.Count = 1 })))
	if (dep.requestOf(one).Grant == nil) == (dep.requestOf(other).Grant == nil) {
		t.Errorf("opened: %v, and %v", dep.requestOf(one).Grant, dep.requestOf(other).Grant)
	}
	if used := dep.state.Used(Signer{Person: "alice"}, "db-admin", statement.Day, dep.now); used > 3600 {
		t.Errorf("used %d s", used)
	}
}
