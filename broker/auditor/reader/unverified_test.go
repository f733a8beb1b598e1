package reader

import (
	"errors"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
)

// The broker claims that the grant had no hosts, that its window is over, and that its end is confirmed.
func TestBrokerCannotFakeTheEndOfAGrantThatFailsVerification(t *testing.T) {
	brokertest.CheckForgeries(t, brokertest.PartGrant, func(t *testing.T, told *brokertest.HostStory) bool {
		view := api.GrantView{Dossier: told.Dossier, Until: 1}
		if _, is := AsUnverified(view, errors.New("a wrong signature")); is {
			t.Error("a grant that failed verification counts as unverified")
		}
		u, _ := AsUnverified(view, idtoken.ErrNoKey)
		shown := shownGrant{enrolments: []statement.Proof{told.Enrolment}, reports: []statement.Proof{told.End},
			end: api.EarlyEnd{State: api.EndConfirmed, Until: 1}}
		end, err := shown.readBy(t, told.Deployment, told.Dossier).OfUnverified(u).ReadEnd(t.Context(), broker.Never)
		if err == nil && end.Verdict.State == verdict.Verified {
			t.Errorf("%+v", end)
		}
		return err == nil && end.IsSettled()
	})
}
