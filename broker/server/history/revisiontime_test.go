package history

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Otherwise every renewal would lose the days for which it waited for signatures.
func TestRevisionCountsAsReceivedWhenItWasProposed(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(brokertest.Now())
	withdrawn := d.SignPolicy(d.NextPolicy(func(doc *policy.Document) { doc.Expires += 1 }), "dave")
	next := d.SignPolicy(d.NextPolicy(func(doc *policy.Document) { doc.Expires += 2 }), "dave")
	log.Add(&event.RevisionProposed{Revision: 2, Person: "dave", Proof: withdrawn})
	log.Now = log.Now.Add(statement.Day)
	proposed := log.Now
	log.Add(&event.RevisionProposed{Revision: 2, Person: "dave", Proof: next})
	log.Now = log.Now.Add(3 * statement.Day)
	log.Add(&event.PolicyAdopted{Revision: 2, Proof: next})
	h := New(new(logtest.Leaves).Follow(log), ignore)
	must(t, h.CatchUp(t.Context()))
	if revision, received := h.NewestRevision(); revision != 2 || received != proposed {
		t.Errorf("revision %d was received at %s, want 2 at %s", revision, received, proposed)
	}
}

// Otherwise a renewal would lose the delay, and after a stop it would keep only the days that were left.
func TestDelayedRevisionCountsAsReceivedWhenItWasAnnounced(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(brokertest.Now())
	announced := log.Now
	next := d.SignPolicy(d.NextPolicy(nil), "dave")
	log.Now = log.Now.Add(statement.Day)
	log.Add(&event.PolicyAdopted{Revision: 2, Proof: next, Announced: announced})
	log.Now = log.Now.Add(80 * statement.Day)
	log.Add(&event.PolicyAdopted{Revision: 3, Proof: next, StoppedBy: "dave"})
	h := New(new(logtest.Leaves).Follow(log), ignore)
	must(t, h.CatchUp(t.Context()))
	if revision, received := h.NewestRevision(); revision != 3 || received != announced {
		t.Errorf("revision %d was received at %s, want 3 at %s", revision, received, announced)
	}
}
