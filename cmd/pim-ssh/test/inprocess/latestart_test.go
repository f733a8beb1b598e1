package inprocess

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// The signatures prove a grant, but brokers waited for the approval that a hook demanded until the window was over.
func TestRequestIsNotShownAsAGrantIfItsWindowEndedWhileStillPending(t *testing.T) {
	s := newDeployment(t, "127.0.0.1:1")
	end := s.now().Add(7200)
	request := s.request("alice", func(r *statement.Request) { r.At = end.Add(-r.Duration) })
	d := broker.Dossier{
		Request:   request,
		Decisions: []statement.Proof{s.decision("bob", statement.Approve, request)},
		Ended:     &broker.Ended{How: broker.EndedByRevoke, At: end + 1},
	}
	for _, state := range []api.State{api.Expired, api.Approved} {
		r, err := s.connection("alice").VerifyView(api.RequestView{ID: d.Stem().Request(), State: state, ExpiresAt: end, Dossier: d})
		if err != nil || r.State(end+1) != state {
			t.Errorf("a request that is %s is shown as %s: %v", state, r.State(end+1), err)
		}
	}
}
