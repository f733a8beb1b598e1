package ledger

import (
	"fmt"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestOnePersonsExtensionsThatStayAreLimited(t *testing.T) {
	l := &Ledger{Host: broker.Host{Name: "db1"}, Entries: map[broker.Stem]*Entry{}}
	for person, links := range map[statement.Person]statement.Time{"alice": 2 * maxCarrying, "erin": 3} {
		var before broker.GrantID
		for n := range 1 + links {
			stem := broker.Stem(fmt.Sprint(person, int(n)))
			g := broker.Grant{ID: stem.Grant(), Person: person, Extends: before, From: n + 1, Until: n + 2,
				Hosts: []statement.HostName{"db1"}, Reach: policy.Selector{Any: true}}
			l.Entries[stem], before = &Entry{Proof: Proof{Grant: g}, LoopState: LoopState{Present: n == 0}}, g.ID
		}
	}
	if busy := l.Busy(); len(busy) != 1+maxCarrying+1+3 || !busy[l.Entries["erin3"]] {
		t.Errorf("%d entries stay", len(busy))
	}
}
