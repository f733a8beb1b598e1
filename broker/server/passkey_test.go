package server

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func tapOf(person statement.Person, d client.Draft) (tap client.Tap) {
	tap.AuthenticatorData, tap.ClientData, tap.Signature = brokertest.Passkey(person).Get(d.Challenge())
	return tap
}

// joined returns the client of a user who has joined the deployment with their SSH key.
func (s *testBroker) joined(person statement.Person) *client.Client {
	s.t.Helper()
	file, err := client.FormatChainFile(s.deployment.Chain.Proofs())
	s.must(err)
	c, err := client.Join(client.Config{Dir: s.t.TempDir(), Person: person, Signer: s.deployment.Keys[person]}, file)
	s.must(err)
	s.t.Cleanup(c.Close)
	return c
}

// phoneOf returns the client that the mobile approval server has after a user has logged in with their passkey.
func (s *testBroker) phoneOf(person statement.Person) *client.Client {
	s.t.Helper()
	c := s.joined("").For(person)
	d, err := c.DraftSession(600)
	s.must(err)
	s.must(c.StartSession(d, tapOf(person, d)))
	return c
}

// takePasskeys lets one passkey approve db-admin. It also makes erin, who is not an approver, the auditor.
func takePasskeys(doc *policy.Document) {
	brokertest.AddPasskeys(doc, "alice", "bob", "erin")
	doc.Auditors = []statement.Person{"erin"}
	role := doc.Roles["db-admin"]
	role.Passkeys = 1
	doc.Roles["db-admin"] = role
}

func TestPasskeyCanApproveAndRevokeUntilBlocked(t *testing.T) {
	s := newTestBroker(t, func(doc *policy.Document) {
		takePasskeys(doc)
		role := doc.Roles["db-admin"] // only a leader that knows the passkey checks the hours
		role.Hours = &policy.Hours{Zone: "UTC", Weekly: []policy.Span{{From: 0, Until: 7 * 24 * 60}}}
		doc.Roles["db-admin"] = role
	}, nil)
	ctx := t.Context()
	dep := s.deployment
	alice := s.joined("alice")
	phone := s.phoneOf("bob")
	id := s.mustSubmit(dep.SignRequest("alice", "db-admin", "db1", 600, dep.Keys["alice"], nil)).Request
	r, err := phone.Find(ctx, string(id))
	s.must(err)
	d, err := phone.DraftDecision(r, statement.Decision{Verdict: statement.Approve})
	s.must(err)
	if _, err := phone.File(ctx, d, tapOf("erin", d)); !strings.Contains(fmt.Sprint(err), "not signed by a passkey of bob") {
		t.Errorf("another's tap: %v", err)
	}
	_, err = phone.File(ctx, d, tapOf("bob", d))
	s.must(err)
	r, err = alice.Grant(ctx, string(id))
	s.must(err)
	if !r.Decisions[0].Counts || !r.Decisions[0].Signer.ByPasskey() || len(r.GrantView.Certificates) != 1 {
		t.Errorf("the asker sees %+v", r)
	}
	if own, err := s.phoneOf("alice").Grant(ctx, string(id)); err != nil || len(own.GrantView.Certificates) > 0 {
		t.Errorf("the asker's phone gets the certificates %v, %v", own.GrantView.Certificates, err)
	}

	d, err = phone.DraftEnd(statement.End{How: statement.Revoke, Grant: string(r.GrantID()), Reason: "done"})
	s.must(err)
	_, err = phone.File(ctx, d, tapOf("bob", d))
	s.must(err)
	if r, err = phone.Grant(ctx, string(id)); err != nil || r.GrantView.Phase != broker.PhaseRevoked {
		t.Errorf("after the revocation: %s, %v", r.GrantView.Phase, err)
	}
	s.submitRuns("db1", r.GrantID(), 0, 2, "")
	s.submitReport("db1", statement.Report{What: statement.GrantEnded, Grant: string(r.GrantID())})
	reports := reader.NewReports(phone).Of(r)
	if end, err := reports.ReadEnd(ctx, broker.Never); err != nil || end.State != api.EndConfirmed {
		t.Errorf("the phone cannot verify the host's confirmation: %+v, %v", end, err)
	}
	if seen := reports.ReadActivity(ctx).Reports; len(seen) != 1 {
		t.Errorf("the phone reads more than the end: %+v", seen)
	}

	s.mustSubmit(dep.Sign(statement.Block{Head: dep.Head(statement.KindBlock, "bob"), Of: "bob", Why: "lost",
		Keys: []statement.Key{brokertest.Passkey("bob").Key()}}, "bob"))
	if _, err := phone.Find(ctx, string(id)); !strings.Contains(fmt.Sprint(err), "blocked") {
		t.Errorf("a blocked passkey reads: %v", err)
	}
}

func TestThreat_AuditorsPasskeyCannotReadAuditLog(t *testing.T) {
	s := newTestBroker(t, takePasskeys, nil)
	ctx := t.Context()
	dep := s.deployment
	phone := s.phoneOf("erin")
	id := s.mustSubmit(dep.SignRequest("alice", "db-admin", "db1", 600, dep.Keys["alice"], nil)).Request
	if _, err := s.joined("erin").Find(ctx, string(id)); err != nil {
		t.Errorf("the auditor's key: %v", err)
	}
	if _, err := phone.Find(ctx, string(id)); broker.KindOf(err) != broker.Missing {
		t.Errorf("the auditor's passkey: %v", err)
	}
	if _, err := phone.SignAsReader(ctx, "evidence", nil); broker.KindOf(err) != broker.Denied {
		t.Errorf("the session signs evidence: %v", err)
	}
	reader, err := phone.Reader(ctx)
	s.must(err)
	unsigned := []api.Who{api.Anyone, api.Broker, api.Host, api.KeyHolder}
	for _, route := range api.Routes() {
		if slices.Contains(unsigned, route.Who) {
			continue
		}
		path := regexp.MustCompile(`\{.*\}`).ReplaceAllString(strings.Replace(route.Path(), "{path...}", "0/000", 1), string(id))
		request := httptest.NewRequestWithContext(ctx, route.Method(), path, nil)
		answer := httptest.NewRecorder()
		request.Header, err = reader.Sign(route.Method(), path)
		s.must(err)
		s.server.mux.ServeHTTP(answer, request)
		status := answer.Code
		body := answer.Body.String()
		refused := status == http.StatusForbidden && strings.Contains(body, "a passkey can only be used to read")
		if refused == slices.Contains(passkeyRoutes, route.Pattern) || (strings.Contains(body, string(id)) && status == http.StatusOK) {
			t.Errorf("%s: %d %s", route.Path(), status, body)
		}
	}
}
