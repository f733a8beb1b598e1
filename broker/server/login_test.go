package server

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
)

func TestLoginEndpointRevealsGrantOnlyToCallerWhoKnowsFullRequestHash(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	id := s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	view, err := s.clientOf("alice").Grant(t.Context(), string(id))
	s.must(err)
	ask := func(hash statement.Hash, host statement.HostName) api.Login {
		answer, err := s.clientOf("").Login(t.Context(), hash, host)
		s.must(err)
		return answer
	}
	hash := view.Dossier.Request.Hash()
	nothing := api.Login{Policy: s.deployment.Chain.Ref()}
	if got := ask(hash, "db1"); got.Phase != broker.PhaseActive || got.Token.IsZero() || got.Policy != nothing.Policy {
		t.Errorf("the holder gets %+v", got)
	}
	sameID := hash
	sameID[len(sameID)-1]++
	if got := ask(sameID, "db1"); broker.StemOf(sameID) != id.Stem() || got != nothing {
		t.Errorf("who knows only the id gets %+v", got)
	}
	if got := ask(hash, "web1"); got != nothing {
		t.Errorf("of a host outside the grant: %+v", got)
	}
	s.mustSubmit(s.removalOf("db1"))
	s.mustSubmit(s.endOf("dave", id, statement.Revoke))
	if got := ask(hash, "db1"); got.Phase != broker.PhaseRevoked || !got.Token.IsZero() {
		t.Errorf("after removal and revocation: %+v", got)
	}
}

func TestLoginEndpointSaysWhyHostWouldRefuseTheLogin(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	view, err := s.clientOf("alice").Grant(t.Context(),
		string(s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")))
	s.must(err)
	feed, _ := s.sendStates("db1")
	for sentence, c := range map[string]struct {
		refuses string
		role    statement.RoleName
		wayPast bool
		want    string
	}{
		"logins under its role":     {"logins", "db-admin", false, "the cause"},
		"sudo alone":                {"sudo", "db-admin", false, ""},
		"another role":              {"logins", "web-deploy", false, ""},
		"a way past is kept secret": {"logins", "db-admin", true, "it has disabled this role because of a finding"},
	} {
		s.publish("db1", feed, readyState(hoststate.Finding{ID: sentence, What: "the cause",
			Refuses: []string{c.refuses}, Roles: []statement.RoleName{c.role}, WayPast: c.wayPast}), sentence)
		got, err := s.clientOf("").Login(t.Context(), view.Dossier.Request.Hash(), "db1")
		if err != nil || got.Refusal.What != c.want {
			t.Errorf("%s: %+v, %v", sentence, got.Refusal, err)
		}
	}
}
