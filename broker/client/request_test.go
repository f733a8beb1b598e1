package client

import (
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

func TestClientRefusesGrantProofThatUsersDidNotSign(t *testing.T) {
	d := brokertest.New(t, nil)
	other := brokertest.New(t, nil)
	key := brokertest.Key(t)
	ask := func(d *brokertest.Deployment, edit func(*statement.Request)) statement.Proof {
		return d.SignRequest("alice", "db-admin", "db1", 3600, key, edit)
	}
	honest := ask(d, nil)
	signedBy := func(person statement.Person, proof statement.Proof) statement.Proof {
		opened, err := statement.Open(proof)
		if err != nil {
			t.Fatal(err)
		}
		return d.Sign(opened.Body, person)
	}
	tampered := statement.Proof{Payload: []byte(strings.Replace(string(honest.Payload), "db-admin", "root-dbs", 1)),
		Signatures: honest.Signatures}
	approved := func(decision statement.Proof) broker.Dossier {
		return broker.Dossier{Request: honest, Decisions: []statement.Proof{decision}}
	}
	for name, c := range map[string]struct {
		dossier broker.Dossier
		want    string // a part of the error; "" is none
	}{
		"an honest request":           {broker.Dossier{Request: honest}, ""},
		"bytes changed after signing": {broker.Dossier{Request: tampered}, "signature"},
		"no signature": {broker.Dossier{Request: statement.Proof{Payload: honest.Payload}},
			"signatures"},
		"a request of another deployment":    {broker.Dossier{Request: ask(other, nil)}, "another deployment"},
		"a request signed by another person": {broker.Dossier{Request: signedBy("mallory", honest)}, "does not belong to alice"},
		"a decision in a request's place": {broker.Dossier{Request: d.Approve("bob", honest, nil)},
			"it is a signed message of kind decision"},
		"a policy revision yet to come": {broker.Dossier{
			Request: ask(d, func(r *statement.Request) { r.Policy.Revision = 9 })}, "newer than the one known"},
		"a policy revision of another chain": {broker.Dossier{
			Request: ask(d, func(r *statement.Request) { r.Policy.Hash = statement.HashOf([]byte("x")) })}, "differs from the one known"},
		"an approval of another request": {approved(d.Approve("bob", ask(d, nil), nil)), "another request"},
		"an approval signed by another person": {approved(signedBy("mallory", d.Approve("bob", honest, nil))),
			"does not belong to bob"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := join(t, d, "bob").VerifyDossier(c.dossier)
			if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestRequestStateIsDerivedFromSignedMessagesNotBrokerClaims(t *testing.T) {
	d := brokertest.New(t, nil)
	key := brokertest.Key(t)
	request := d.SignRequest("alice", "db-admin", "db1", 3600, key, nil)
	deny := func(decision *statement.Decision) { decision.Verdict = statement.Deny }
	yes := d.Approve("bob", request, nil)
	no := d.Approve("carol", request, deny)
	more := d.SignRequest("alice", "db-admin", "db1", 3600, key, func(r *statement.Request) {
		r.Extends = string(broker.StemOf(request.Hash()).Grant())
	})
	dossier := func(decisions ...statement.Proof) broker.Dossier {
		return broker.Dossier{Request: request, Decisions: decisions}
	}
	ended := func(dossier broker.Dossier, how broker.EndedHow) broker.Dossier {
		dossier.Ended = &broker.Ended{How: how, At: brokertest.Now()}
		return dossier
	}
	for name, c := range map[string]struct {
		dossier broker.Dossier
		shown   api.State // by a broker
		later   statement.Seconds
		want    api.State
	}{
		"no decision":               {dossier(), api.Pending, 0, api.Pending},
		"approved":                  {dossier(yes), api.Approved, 0, api.Approved},
		"denied":                    {dossier(no), api.Denied, 0, api.Denied},
		"approved by mallory":       {dossier(d.Approve("mallory", request, nil)), api.Pending, 0, api.Pending},
		"approved by the requester": {dossier(d.Approve("alice", request, nil)), api.Pending, 0, api.Pending},
		"no decision in time":       {dossier(), api.Pending, statement.Day + 1, api.Expired},
		"withdrawn": {ended(dossier(), broker.EndedByWithdraw), api.Withdrawn, 0,
			api.Withdrawn},
		"its grant was revoked": {ended(dossier(yes), broker.EndedByRevoke), api.Approved, 0, api.Approved},
		"the grant to extend was revoked": {ended(broker.Dossier{Request: more}, broker.EndedByRevoke), api.Expired,
			0, api.Expired},
		"approved, broker waits for more":   {dossier(yes), api.Pending, 0, api.Pending},
		"no decision, broker shows a grant": {dossier(), api.Approved, 0, api.Pending},
		"denied, broker hides it":           {dossier(no), api.Pending, 0, api.Denied},
	} {
		t.Run(name, func(t *testing.T) {
			r, err := join(t, d, "carol").VerifyView(api.RequestView{ID: c.dossier.Stem().Request(), State: c.shown,
				Dossier: c.dossier})
			if err != nil {
				t.Fatal(err)
			}
			if got := r.State(brokertest.Now().Add(c.later)); got != c.want {
				t.Errorf("state %s, want %s", got, c.want)
			}
		})
	}
}

// Otherwise revoke would wait for db1 alone, while the grant also works on db2.
func TestGrantFailsVerificationIfANonApproverNarrowedItsHosts(t *testing.T) {
	d := brokertest.New(t, nil)
	request := d.SignRequest("alice", "db-admin", "db1", 3600, brokertest.Key(t), func(r *statement.Request) { r.Hosts = append(r.Hosts, "db2") })
	dossier := broker.Dossier{Request: request, Decisions: []statement.Proof{d.Approve("bob", request, nil),
		d.Approve("mallory", request, func(d *statement.Decision) { d.Hosts = []statement.HostName{"db1"} })}}
	if r, err := join(t, d, "bob").VerifyDossier(dossier); err == nil {
		t.Errorf("shown as a grant on %v", r.Grant.Hosts)
	}
}
