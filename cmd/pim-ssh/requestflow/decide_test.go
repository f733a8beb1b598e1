package requestflow

import (
	"testing"

	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
)

func TestSecondApproverIsAskedAboutTheTermsThatWillResult(t *testing.T) {
	type hosts = []statement.HostName
	for want, c := range map[string]struct {
		requested     statement.Request
		first, second statement.Decision
	}{
		"db1 for 1h": {statement.Request{Hosts: hosts{"db1", "web1"}}, statement.Decision{Hosts: hosts{"db1"}, Duration: 3600}, statement.Decision{}},
		"db2 for 30m": {statement.Request{Labels: map[string]string{"tier": "db"}}, statement.Decision{Hosts: hosts{"db1", "db2"}, Duration: 3600},
			statement.Decision{Hosts: hosts{"db2", "db3"}, Duration: 1800}},
		"no host for 4h": {statement.Request{Hosts: hosts{"db1", "web1"}}, statement.Decision{Hosts: hosts{"db1"}},
			statement.Decision{Hosts: hosts{"web1"}}},
	} {
		r := client.Request{Request: c.requested, Decisions: []client.Decision{{Decision: c.first}}}
		r.Person = "alice"
		r.Role = "root"
		r.Duration = 4 * 3600
		if got := decisionQuestion(r, c.second); got != "approve root on "+want+" to alice?" {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}
