package client

import (
	"errors"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

// verifyPending verifies a grant proof that a broker lists as pending. It uses a fresh client, as the user's next
// command would.
func (d *directory) verifyPending(c *Client, dossier broker.Dossier) (Request, error) {
	view := api.RequestView{ID: dossier.Stem().Request(), State: api.Pending, Dossier: dossier}
	return d.reopen(c).VerifyViewContext(d.t.Context(), view)
}

func TestProviderKeysAreRefetchedAfterOneHourOrForUnknownKey(t *testing.T) {
	d := newDirectory(t, nil)
	bob := d.join("bob")
	verify := func(dossier broker.Dossier, fetches int) {
		t.Helper()
		if _, err := d.verifyPending(bob, dossier); err != nil || d.corp.Fetches() != fetches {
			t.Fatalf("%d fetches, want %d: %v", d.corp.Fetches(), fetches, err)
		}
	}
	verify(d.requestBy("alice"), 0)
	first := d.requestBy(d.member("zoe", "dba"))
	verify(first, 1)
	verify(first, 1)
	d.later = 61 * time.Minute
	verify(first, 2)
	d.corp.Rotate(t)
	verify(d.requestBy(d.member("yves", "dba")), 3)
	d.corp.Withdraw()
	d.later *= 2
	if _, err := d.verifyPending(bob, first); broker.KindOf(err) != broker.Denied || !errors.Is(err, idtoken.ErrNoKey) {
		t.Errorf("after the key was withdrawn: %v", err)
	}
}

func TestCachedProviderKeysStayValidForOneDayWhileProviderIsDown(t *testing.T) {
	d := newDirectory(t, nil)
	bob := d.join("bob")
	dossier := d.requestBy(d.member("zoe", "dba"))
	_, err := d.verifyPending(bob, dossier)
	d.must(err)
	d.corp.Down()
	d.later = 23 * time.Hour
	for range 2 {
		if _, err := d.verifyPending(bob, dossier); err != nil || len(d.warnings) != 1 {
			t.Errorf("got %v, and the warnings %q", err, d.warnings)
		}
	}
	d.later = 25 * time.Hour
	_, err = d.verifyPending(bob, dossier)
	if broker.KindOf(err) != broker.Unavailable || !strings.Contains(err.Error(), "identity provider corp is not answering") {
		t.Errorf("after a day: %v", err)
	}
	d.corp.Up()
	_, err = d.verifyPending(bob, dossier)
	d.must(err)
}

func TestProviderKeyFetchesForUnknownKeysAreRateLimited(t *testing.T) {
	d := newDirectory(t, nil)
	bob := d.join("bob")
	dossier := d.requestBy(d.member("zoe", "dba"))
	d.corp.Rotate(t)
	d.corp.Withdraw()
	for range 3 * maxFetches {
		if _, err := bob.VerifyDossierContext(t.Context(), dossier); err == nil {
			t.Fatal("it verifies")
		}
	}
	if d.corp.Fetches() != maxFetches {
		t.Errorf("%d fetches", d.corp.Fetches())
	}
}

func TestWithdrawnProviderKeyStaysValidOnlyForGrantsAlreadyVerified(t *testing.T) {
	d := newDirectory(t, nil)
	alice := d.join("alice")
	lead := d.member("lena", "leads")
	granted := d.requestBy("alice")
	other := d.requestBy("alice")
	for _, dossier := range []*broker.Dossier{&granted, &other} {
		dossier.Decisions = []statement.Proof{d.Approve(lead, dossier.Request, nil)}
	}
	_, err := alice.VerifyDossierContext(t.Context(), granted)
	d.must(err)
	d.corp.Rotate(t)
	d.corp.Withdraw()
	d.later = 30 * time.Hour
	if r, err := d.reopen(alice).VerifyDossierContext(t.Context(), granted); err != nil || r.Grant == nil || d.corp.Fetches() != 1 {
		t.Errorf("the grant is %v, after %d fetches: %v", r.Grant, d.corp.Fetches(), err)
	}
	r, err := d.verifyPending(alice, other)
	d.must(err)
	if decision := r.Decisions[0]; r.Grant != nil || decision.Counts || decision.Unverified == nil {
		t.Errorf("the grant is %v, by %+v", r.Grant, decision)
	}
	_, err = alice.VerifyView(api.RequestView{ID: r.ID(), State: api.Approved, Dossier: other})
	if !errors.Is(err, idtoken.ErrNoKey) {
		t.Errorf("when brokers call it approved: %v", err)
	}
	other.Decisions = append(other.Decisions, d.Approve("bob", other.Request, nil))
	if r, err := d.reopen(alice).VerifyDossier(other); err != nil || r.Grant == nil {
		t.Errorf("with a listed approver too: %v", err)
	}
}

func TestGrantShowsWhoseSSOSessionShortenedItsWindow(t *testing.T) {
	d := newDirectory(t, nil)
	dossier := d.requestBy(d.member("zoe", "dba"))
	key := d.Keys["frank"]
	old := issuertest.Claims{"groups": "leads", "auth_time": time.Now().Add(-70 * time.Hour).Unix()}
	d.SignedIn("frank", key, d.token("frank", key, old).SignIn)
	for approver, cuts := range map[statement.Person]bool{"bob": false, "frank": true} {
		dossier.Decisions = []statement.Proof{d.Approve(approver, dossier.Request, nil)}
		r, err := d.join("carol").VerifyDossierContext(t.Context(), dossier)
		d.must(err)
		if s := r.CutShortBy(); r.Grant == nil || (s != nil) != cuts || (cuts && s.Person != approver) {
			t.Errorf("approved by %s: %v is cut short by %+v", approver, r.Grant, s)
		}
	}
}

func TestPendingRequestExpiresWhenItsApproversSSOSessionDoes(t *testing.T) {
	d := newDirectory(t, func(r *policy.Role) { r.Approvals.Count = 2 })
	dossier := d.requestBy("alice")
	key := d.Keys["frank"]
	old := issuertest.Claims{"groups": "leads", "auth_time": time.Now().Add(-71 * time.Hour).Unix()}
	d.SignedIn("frank", key, d.token("frank", key, old).SignIn)
	dossier.Decisions = []statement.Proof{d.Approve("frank", dossier.Request, nil)}
	r, err := d.verifyPending(d.join("alice"), dossier)
	d.must(err)
	if now := r.Created; r.Refusal(now) != nil || r.State(now.Add(7200)) != api.Expired ||
		!strings.Contains(r.Refusal(now.Add(7200)).Msg, "with the SSO session of frank") {
		t.Errorf("it is %s, and two hours later %s", r.State(now), r.State(now.Add(7200)))
	}
}
