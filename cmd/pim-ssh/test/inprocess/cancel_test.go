package inprocess

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/statement"
)

// A user can give up a grant even if the broker's view of it does not verify, and so does not say what it is.
func TestCancellingByFullIDWorksEvenIfTheRequestFailsVerification(t *testing.T) {
	o := startHostileBroker(t, realIdentity)
	o.filed = []statement.Proof{o.request("alice", func(*statement.Request) {})}
	o.showRequest = func(broker.Dossier) any { return api.RequestView{} }
	o.showGrant = func(api.GrantView) any { return api.GrantView{} }
	var last statement.End
	o.submit = func(proof statement.Proof) (any, int) {
		opened, err := statement.Open(proof)
		o.must(err)
		o.mu.Lock()
		defer o.mu.Unlock()
		last = opened.Body.(statement.End)
		if last.How == statement.Withdraw {
			return api.Problem{Kind: string(broker.Conflict), Message: "it is approved"}, 409
		}
		return api.Answer{Index: 1}, 200
	}
	const grant = "g-aaaaaaaaaaaaaaaaaaaaaaaaaa"
	_, stderr, code := o.user("alice").Run("cancel", grant, "--no-wait")
	o.mu.Lock()
	defer o.mu.Unlock()
	if code != 0 || last.How != statement.Return || last.Grant != grant {
		t.Errorf("exit %d after %+v: %s", code, last, stderr)
	}
}
