package inprocess

import (
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/requestflow"
)

// body returns the body of a signed message, so that a test can sign it as another user.
func (s *deployment) body(p statement.Proof) statement.Body {
	s.t.Helper()
	opened, err := statement.Open(p)
	s.must(err)
	return opened.Body
}

// A broker can say that a request waits for more approvals than its signed statements need. Nothing else that it says
// changes the state.
func TestBrokerThatLiesAboutARequestsStateCanOnlyMakeItLookPending(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	request := s.request("alice", func(*statement.Request) {})
	yes := s.decision("bob", statement.Approve, request)
	no := s.decision("gwen", statement.Deny, request)
	revoked := &broker.Ended{How: broker.EndedByRevoke, At: s.now()}
	for name, c := range map[string]struct {
		dossier broker.Dossier
		shown   api.State
		want    api.State
		decides int // the exit code of carol's approve
	}{
		"approved, and shown as that": {broker.Dossier{Request: request, Decisions: []statement.Proof{yes}},
			api.Approved, api.Approved, 7},
		"approved, and shown as pending": {broker.Dossier{Request: request, Decisions: []statement.Proof{yes}},
			api.Pending, api.Pending, 0},
		"approved, then revoked": {broker.Dossier{Request: request, Decisions: []statement.Proof{yes},
			Ended: revoked}, api.Pending, api.Approved, 7},
		"pending, and shown as approved": {broker.Dossier{Request: request}, api.Approved, api.Pending, 0},
		"denied, and shown as pending": {broker.Dossier{Request: request, Decisions: []statement.Proof{no}},
			api.Pending, api.Denied, 7},
	} {
		t.Run(name, func(t *testing.T) {
			carol := s.connection("carol")
			r, err := carol.VerifyView(api.RequestView{ID: c.dossier.Stem().Request(), State: c.shown,
				Dossier: c.dossier})
			s.must(err)
			if got := r.State(s.now()); got != c.want {
				t.Errorf("state %s, want %s", got, c.want)
			}
			if got := cli.ExitCode(requestflow.CheckMayDecide(carol, r)); got != c.decides {
				t.Errorf("exit %d, want %d", got, c.decides)
			}
		})
	}
}

func inTwoDays() time.Time { return time.Now().Add(48 * time.Hour) }

func TestOnlyAnApproverOtherThanTheRequesterMayDecideARequest(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	request := s.request("bob", func(r *statement.Request) { r.Role = "root" })
	r, err := s.read("bob", broker.Dossier{Request: request})
	if err != nil {
		t.Fatal(err)
	}
	for person, want := range map[statement.Person]int{"bob": 3, "alice": 3, "mallory": 3, "carol": 0, "gwen": 0} {
		if got := cli.ExitCode(requestflow.CheckMayDecide(s.connection(person), r)); got != want {
			t.Errorf("%s: exit %d, want %d", person, got, want)
		}
	}
	if got := cli.ExitCode(requestflow.CheckMayDecide(s.connectionAt("carol", inTwoDays), r)); got != 6 {
		t.Errorf("expired: exit %d, want 6", got)
	}
}
