package reader

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// replaceIdentity logs db1's enrolment with a new identity, after some reports that never arrived.
func (h *signedHistory) replaceIdentity(lost uint64) *event.HostEnrolled {
	former := h.hostKeys["db1"]
	token := h.HostTokenBy("dave", h.Keys["dave"], "db1", map[string]string{"tier": "db"}, func(t *statement.HostToken) {
		t.Admitted = t.Created
		t.Replaces = publicOf(former)
		h.moveToNow(&t.Head)
		t.Expires = t.NotAfter
	})
	h.hostKeys["db1"] = brokertest.Key(h.T)
	body, signers := h.DraftEnrolment(token, "db1", h.hostKeys["db1"])
	h.moveToNow(&body.Head)
	body.LastReport = h.sequence["db1"] + lost
	h.sequence["db1"] = 0
	enrolled := &event.HostEnrolled{Host: "db1", Proof: must(statement.Sign(body, append(signers, former)...))}
	h.Add(enrolled)
	return enrolled
}

func TestGrantAcrossANewHostIdentityIsVerifiedOnlyWithAllReportsOfTheOldOne(t *testing.T) {
	for name, c := range map[string]struct {
		lost                           uint64
		isUnused, isForged, isVerified bool
	}{
		"all reports arrived":           {isVerified: true},
		"the grant was not used before": {isUnused: true, isVerified: true},
		"a broker swallowed the last":   {lost: 1},
		"the old identity did not sign": {isForged: true},
	} {
		h := newSignedHistory(t, 1, 1)
		h.passDays(1)
		h.Now += hour
		g := h.open("alice", "db1")
		if !c.isUnused {
			h.work("db1", g)
		}
		h.Now += 600
		if enrolled := h.replaceIdentity(c.lost); c.isForged {
			enrolled.Proof.Signatures[2] = enrolled.Proof.Signatures[1]
		}
		h.work("db1", g)
		h.end(g)
		h.passDays(1)

		got := must(h.answer(t, Selection{Question: summary.Question{Since: g.From, Until: g.Until}}, h.serveAll(t, h.Events)))
		if (got.Verdict.State == verdict.Verified) != c.isVerified {
			t.Errorf("%s: %+v", name, got.Verdict)
		}
	}
}

func TestRetiredLogKeyOpensStoredCheckpointsButNotARunningBrokers(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	text := h.serve(t, "b1", h.Events).Signed.Text
	h.AdoptPolicy(h.SignPolicy(h.NextPolicy(func(doc *policy.Document) {
		b1 := doc.Brokers["b1"]
		b1.Log = publicOf(brokertest.Key(t))
		doc.Brokers["b1"] = b1
	}), "dave"))

	for name, isValid := range map[statement.BrokerName]bool{"": true, "b1": false} {
		log := Log{Source: func(string) ([]byte, error) { return text, nil }}
		if err := log.readCheckpoint(h.Chain, name); err != nil || (log.Err == nil) != isValid {
			t.Errorf("%s from %q: %v, %v", logtree.PathCheckpoint, name, err, log.Err)
		}
	}
}
