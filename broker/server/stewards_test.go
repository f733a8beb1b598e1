package server

import (
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
)

// joinAs returns a user's client that has the deployment's current policy. Its clock is stopped, so no revision's delay
// ever ends for it.
func (s *testBroker) joinAs(person statement.Person) *client.Client {
	s.t.Helper()
	file, err := client.FormatChainFile(s.deployment.Chain.Proofs())
	s.must(err)
	now := time.Now()
	c, err := client.Join(client.Config{Dir: s.t.TempDir(), Person: person, Signer: s.deployment.Keys[person],
		Now: func() time.Time { return now }}, file)
	s.must(err)
	s.t.Cleanup(c.Close)
	return c
}

// withCustodians starts a broker whose revision 2 has custodians. It also returns a draft of revision 3, in which carol
// replaces dave as steward. That draft exceeds the size limit of every other kind of message.
func withCustodians(t *testing.T, delay statement.Seconds) (*testBroker, policy.Document) {
	s := newTestBroker(t, nil, nil)
	custodians := s.deployment.Custodians(delay)
	s.revise(func(doc *policy.Document) {
		doc.V = 4
		doc.Breakglass = custodians
	})
	return s, s.deployment.NextPolicy(func(doc *policy.Document) {
		withUsers(s, 1000)(doc)
		doc.Stewards.People = []statement.Person{"carol"}
	})
}

func TestCustodiansReplaceStewardsInALargePolicy(t *testing.T) {
	t.Parallel() // it waits
	s, doc := withCustodians(t, 1)
	away := s.joinAs("dave")
	rescue := s.deployment.SignPolicy(doc, "c1", "c2", "c3")
	wait.For(t, "the rescue is in force", func() bool {
		s.mustSubmit(rescue) // instead of the leader's tick
		shown, err := s.clientOf("").Policies(t.Context(), 2)
		s.must(err)
		return len(shown.Policies) == 1
	})
	s.must(away.Update(t.Context()))
	if a := away.Announced(); away.Policy().Revision != 2 || a == nil || !a.InForce {
		t.Fatalf("a client that was away follows revision %d, and waits for %+v", away.Policy().Revision, a)
	}
	own := s.deployment.SignPolicy(s.deployment.NextPolicy(func(doc *policy.Document) { doc.Expires++ }), "dave")
	if err := away.CheckNotTaken(t.Context(), away.Chain(), own.Hash()); broker.KindOf(err) != broker.Denied {
		t.Errorf("dave is about to sign another revision 3: %v", err)
	}
	if _, _, err := away.PublishPolicy(t.Context(), []statement.Proof{own}); broker.KindOf(err) != broker.Denied {
		t.Errorf("dave publishes another revision 3: %v", err)
	}

	// He signs the custodians' file instead, and follows it at once.
	same := s.deployment.SignPolicy(doc, "c1", "c2", "dave")
	s.must(away.CheckNotTaken(t.Context(), away.Chain(), same.Hash()))
	_, filed, err := away.PublishPolicy(t.Context(), []statement.Proof{same})
	if err != nil || filed != 0 || away.Policy().Revision != 3 || away.Announced() != nil {
		t.Errorf("%d filed, revision %d, %v", filed, away.Policy().Revision, err)
	}
}

func TestClientsAndHostsAdoptCustodiansRevisionOnceAStewardAlsoSignsIt(t *testing.T) {
	s, doc := withCustodians(t, 3600)
	clients := map[string]*client.Client{"saw the announcement": s.joinAs("alice"), "was away": s.joinAs("bob")}
	open, err := watchAsHost(t.Context(), s.hostClient("db1"), nil)
	s.must(err)
	s.frames(open, 2)
	s.mustSubmit(s.deployment.SignPolicy(doc, "c1", "c2"))
	s.must(clients["saw the announcement"].Update(t.Context()))

	signed := s.deployment.SignPolicy(doc, "c1", "c2", "dave")
	s.mustSubmit(signed)
	s.mustSubmit(signed) // the answer was lost, and dave is no steward any more
	for which, c := range clients {
		s.must(c.Update(t.Context()))
		if c.Policy().Revision != 3 || c.Announced() != nil {
			t.Errorf("the client that %s follows revision %d", which, c.Policy().Revision)
		}
	}
	late, err := watchAsHost(t.Context(), s.hostClient("web1"), nil)
	s.must(err)
	for which, frame := range map[string]watch.Frame{"db1": s.frames(open, 2)[1], "web1": s.frames(late, 3)[2]} {
		if next, err := s.deployment.Chain.Extend([]statement.Proof{*frame.Policy}, policy.Chain.Advance); err != nil || next.Ref().Hash != signed.Hash() {
			t.Errorf("%s cannot follow at once: %v", which, err)
		}
	}
}
