package server

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
)

func TestThreat_OneStewardCanCancelAPendingRevisionUnlessCustodiansSignedIt(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	d := s.deployment
	s.revise(func(doc *policy.Document) {
		doc.V = policy.Version
		doc.Breakglass = d.Custodians(3600)
		doc.Stewards = policy.Stewards{Threshold: 2, People: []statement.Person{"carol", "dave", "frank"}, Delay: 3600}
	})
	stopOf := func(p statement.Proof) statement.Proof { return d.SignPolicy(d.Chain.Stop(p.Hash()), "frank") }
	removeFrank := func(doc *policy.Document) { doc.Stewards.People = []statement.Person{"carol", "dave"} }

	waiting := d.SignPolicy(d.NextPolicy(removeFrank), "carol", "dave")
	s.mustRefuse(stopOf(waiting), broker.Conflict) // nothing is waiting
	s.mustSubmit(waiting)
	s.mustRefuse(stopOf(statement.Proof{Payload: []byte("another")}), broker.Conflict)
	stop := stopOf(waiting)
	s.mustSubmit(stop)
	s.mustSubmit(stop)
	d.AdoptPolicy(stop)

	recovery := d.SignPolicy(d.NextPolicy(removeFrank), "c1", "c2")
	s.mustSubmit(recovery)
	s.mustRefuse(stopOf(recovery), broker.Denied)
}

// The backup lacks both the waiting revision and its stop, and hosts that have the stop submit it.
func TestRestoredBrokersAcceptARevisionCancellationThatTheBackupLacks(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	d := s.deployment
	s.revise(func(doc *policy.Document) {
		doc.V = policy.Version
		doc.Breakglass = d.Custodians(3600)
		doc.Stewards.Delay = 3600
	})
	restore, err := statement.SignPayload(statement.KindRestore, s.restore().Payload, d.Keys["dave"], d.Keys["c1"], d.Keys["c2"])
	s.must(err)
	command, err := fsm.CommandFor(restore, brokertest.Now())
	s.must(err)
	_, err = s.node.Propose(t.Context(), command)
	s.must(err)
	s.mustSubmit(d.SignPolicy(d.Chain.Stop(statement.HashOf([]byte("lost"))), "dave"))
}
