package fsm

import (
	"fmt"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// alice requests more and more hosts. Each pending request and each grant without approval takes memory on every
// broker, and each grant also on its hosts.
func TestThreat_OpenRequestsPerUserAreBounded(t *testing.T) {
	for role, tier := range map[statement.RoleName]string{"db-admin": "db", "web-deploy": "web"} {
		t.Run(string(role), func(t *testing.T) {
			dep := newDeployment(t)
			dep.skipDigests = true
			ask := func(person statement.Person, i int) (Decided, error) {
				host := statement.HostName(fmt.Sprintf("%s-%d", tier, i))
				if _, enrolled := dep.state.Host(host); !enrolled {
					dep.accept(dep.signEnrolment(host, tier))
				}
				return dep.file(dep.signRequest(person, role, host))
			}
			for i := range MaxOpen {
				if _, err := ask("alice", i); err != nil {
					t.Fatalf("request %d: %v", i, err)
				}
			}
			d, err := ask("alice", MaxOpen)
			if broker.KindOf(err) != broker.Conflict {
				t.Fatalf("one more: %v", err)
			}
			wantKinds(t, d.Events, "StatementRefused")
			if _, err := ask("erin", MaxOpen); err != nil {
				t.Fatalf("somebody else: %v", err)
			}
			dep.now += 3601 // what was asked first is over
			dep.tick()
			if _, err := ask("alice", MaxOpen); err != nil {
				t.Fatalf("once they are over: %v", err)
			}
		})
	}
}
