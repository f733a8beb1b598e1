package main

import (
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// Brokers up to 0.3.0 do not list unconfirmed hosts, only those that have reported.
func TestRevokeWaitsForHostsThroughAnOlderBroker(t *testing.T) {
	for name, c := range map[string]struct {
		ended   bool
		endedOn []broker.EndedOn
		code    int
		want    string
	}{
		"confirmed":              {true, []broker.EndedOn{{Host: "db1", At: 1}}, 0, "ended on 1 of 1 host"},
		"not confirmed":          {true, nil, 5, "revoked, not yet confirmed by db1; sessions there may run until 20"},
		"the grant is not ended": {false, nil, 5, "the broker does not report that the grant has ended"},
	} {
		o := startHostileBroker(t, listedIdentity)
		request := o.request("alice", func(*statement.Request) {})
		o.filed = []statement.Proof{request}
		o.showGrant = func(g api.GrantView) any {
			if g.EndedOn = c.endedOn; c.ended {
				g.Dossier.Ended = &broker.Ended{How: broker.EndedByRevoke, At: o.now()}
			}
			return g
		}
		_, stderr, code := o.user("bob").run("revoke", string(broker.StemOf(request.Hash()).Grant()), "--wait", "3s")
		if code != c.code || !strings.Contains(stderr, c.want) {
			t.Errorf("%s: exit %d\n%s", name, code, stderr)
		}
	}
}
