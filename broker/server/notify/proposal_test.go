package notify

import (
	"slices"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func TestProposedRevisionSendsNotification(t *testing.T) {
	q := newTestQueue(t, Destination{})
	q.log.Add(&event.RevisionProposed{Revision: 2, Person: "gwen"})
	q.wantAfter(t, 0, "gwen proposes policy revision 2.*next: pim-ssh policy approve")
}

func TestOtherStewardsAreNotifiedOfProposedRevision(t *testing.T) {
	doc := &policy.Document{Stewards: policy.Stewards{Threshold: 2, People: []statement.Person{"carol", "dave", "gwen"}},
		People: map[statement.Person]policy.PersonEntry{"alice": {}, "carol": {}, "dave": {}, "gwen": {}}}
	f := filter{topics: []string{requests, outcomes}, perPerson: true}
	for _, row := range []summary.Event{{Kind: kindProposed, Actor: "dave"}, {Kind: kindDeclined, Actor: "dave"}} {
		var told []statement.Person
		for _, m := range f.messages(doc, message{Event: row}) {
			told = append(told, m.to)
		}
		if !slices.Equal(told, []statement.Person{"carol", "gwen"}) {
			t.Errorf("%s goes to %v", row.Kind, told)
		}
	}
}
