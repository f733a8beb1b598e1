//go:build slow

package fsm

import (
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

func TestEndedRequestsPerUserAreLimited(t *testing.T) {
	dep := newDeployment(t)
	dep.skipDigests = true
	dep.accept(dep.signRevision(changeRole("web-deploy", makeEmergency)))
	granted := dep.openGrant()
	ahead := dep.now.Add(300 * statement.Day)
	dep.fill("ended_requests", MaxEndedAhead, func(int) { dep.mustRequestAndWithdraw(ahead) })
	if _, err := dep.requestAndWithdraw(ahead); broker.KindOf(err) != broker.Conflict {
		t.Fatalf("one more for a later day: %v", err)
	}
	for range MaxEnded {
		dep.mustRequestAndWithdraw(0)
	}
	for _, dep.state = range []*State{dep.fromSnapshot(), dep.state} {
		if _, err := dep.decideOnly(dep.command(dep.signRequest("alice", "db-admin", "db1"))); err == nil ||
			!strings.Contains(err.Error(), "alice has too many requests (2000) that were withdrawn") {
			t.Fatalf("one more: %v", err)
		}
	}
	dep.accept(dep.signRequest("erin", "db-admin", "db1"))
	dep.accept(dep.signRequest("alice", "web-deploy", "web1"))
	dep.accept(dep.signEnd("dave", statement.Revoke, granted))
	dep.now = dep.now.Add(2 * statement.Day)
	dep.accept(dep.signRequest("alice", "db-admin", "db1")) // the first event since they ran out
	dep.wantUsed("ended_requests", 0)
}
