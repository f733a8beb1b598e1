//go:build root

package ledger

import (
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
)

// The agent ends the wait when it sets the grant up, which it does only once.
func TestLoginsWaitForGroupSetupOnlyWhenGrantFirstBecomesValid(t *testing.T) {
	h := newAgingHost(t)
	h.d.Chain = hosttest.NextRevision(h.d, func(doc *policy.Document) {
		doc.V = 3
		role := doc.Roles["db-admin"]
		role.Groups = append(role.Groups, "dba")
		doc.Roles["db-admin"] = role
	})
	h.must(h.takePolicy(h.d.Chain.Proof(2)))
	wantDelayed := func(when string, want bool) {
		t.Helper()
		err := os.Remove(filepath.Join(h.config.RunDir, joiningDir, "alice"))
		if isDelayed := err == nil; isDelayed != want {
			t.Errorf("%s, logins wait: %v, want %v", when, isDelayed, want)
		}
	}

	d := h.grant("alice")
	wantDelayed("after a new grant", true)

	d.Decisions = append(d.Decisions, h.d.Approve("bob", d.Request, func(again *statement.Decision) { again.NotAfter-- }))
	h.show(d, true)
	wantDelayed("after another approval of the same grant", false)

	request := h.request("alice", nil)
	h.show(broker.Dossier{Request: request}, false)
	wantDelayed("after a request without an approval", false)

	h.show(h.approve(request), true)
	wantDelayed("after that request was approved", true)
}
