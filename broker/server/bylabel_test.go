package server

import (
	"fmt"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestAGrantByLabelReachesTheHostsThatEnrolLater(t *testing.T) {
	s := newTestBroker(t, func(doc *policy.Document) {
		root := doc.Roles["root"]
		root.ByLabel = true
		doc.Roles["root"] = root
	}, nil)
	ask := s.deployment.SignRequest("alice", "root", "", 3600, brokertest.Key(t), func(r *statement.Request) {
		r.Hosts = nil
		r.Labels = map[string]string{"tier": "new"}
	})
	s.mustSubmit(ask)
	s.mustSubmit(s.deployment.Approve("bob", ask, nil))
	grant := *s.mustSubmit(s.deployment.Approve("carol", ask, nil)).Grant
	watch := func(name statement.HostName, tier string) *api.Stream {
		s.enrol(name, tier)
		stream, err := watchAsHost(t.Context(), s.hostClient(name), nil)
		s.must(err)
		t.Cleanup(func() { stream.Close() })
		return stream
	}
	later := watch("new1", "new")
	other := watch("old1", "old")
	if frame := s.frames(later, 2)[1]; frame.Dossier == nil || frame.Dossier.Stem() != grant.Stem() {
		t.Fatalf("new1 got %+v", frame)
	}
	s.mustSubmit(s.endOf("alice", grant, statement.Return))
	if frame := s.frames(later, 1)[0]; frame.Ended == nil || frame.Ended.Request != ask.Hash() {
		t.Errorf("new1 got %+v", frame)
	}
	own := s.grant("alice", "root", "old1", brokertest.Key(t), "bob", "carol")
	if frame := s.frames(other, 2)[1]; frame.Dossier == nil || frame.Dossier.Stem() != own.Stem() {
		t.Errorf("old1 has other labels, and got %+v", frame)
	}
}

func TestHookReceivesHostsMatchedByRequestedLabels(t *testing.T) {
	h := newHookedBroker(t, func(r *policy.Role) {
		r.ByLabel = true
		r.Hosts = policy.Selector{Any: true}
		r.Factors = policy.Factors{}
	})
	h.setAnswer(`"verdict":"allow"`)
	file := func(p statement.Proof, want string) {
		t.Helper()
		h.mustSubmit(p)
		if got := fmt.Sprint(h.last.Load().Labels, h.last.Load().Hosts); got != want {
			t.Errorf("the hook was asked about %s, want %s", got, want)
		}
	}
	ask := h.deployment.SignRequest("alice", "web-deploy", "", 60, brokertest.Key(t), func(r *statement.Request) {
		r.Hosts = nil
		r.Labels = map[string]string{"tier": "new"}
	})
	h.enrol("new1", "new")
	file(ask, "map[tier:new] [new1]")
	h.enrol("new2", "new")
	file(h.deployment.Approve("bob", ask, nil), "map[tier:new] [new1 new2]")
}
