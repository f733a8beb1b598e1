//go:build root

package agent

import (
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
)

// An emergency grant raises an alert on the host itself, once for each window, before anything can start. So does a role
// without approval, if the policy asks for that.
func TestEmergencyGrantRaisesAlertOnHostOnce(t *testing.T) {
	for sentence, c := range map[string]struct {
		role  func(*policy.Role)
		rings int
	}{
		"a role without approval": {func(r *policy.Role) {
			r.Approvals = policy.Approvals{None: true}
			r.PlainKey = true
		}, 0},
		"a role without approval that acts on the alert": {func(r *policy.Role) {
			r.Approvals = policy.Approvals{None: true}
			r.PlainKey = true
			r.OnAlert = map[policy.AlertRule]policy.AlertAction{policy.UnapprovedGrant: policy.DemandReview}
		}, 1},
		"an active assignment": {func(r *policy.Role) { r.Active = []policy.Eligibility{{Who: "alice"}} }, 0},
		"an emergency role": {func(r *policy.Role) {
			r.Emergency = true
			r.PlainKey = true
		}, 1},
		"a role that somebody approved": {func(*policy.Role) {}, 0},
	} {
		t.Run(sentence, func(t *testing.T) {
			deployment := brokertest.New(t, func(doc *policy.Document) {
				doc.V = policy.Version
				role := doc.Roles["db-admin"]
				c.role(&role)
				doc.Roles["db-admin"] = role
			})
			m := newMachine(t, deployment)
			stem := m.StoreGrant(deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
			a := m.startAgent()
			a.reconcile(t.Context())
			m.WantPresent(stem, true)
			a.reconcile(t.Context())
			if err := a.Close(); err != nil {
				t.Fatal(err)
			}
			a = m.startAgent()
			a.reconcile(t.Context())
			lines := strings.Split(m.Log.String(), "\n")
			ring := func(line string) bool { return strings.Contains(line, "WITHOUT APPROVAL") }
			rang := 0
			for _, line := range lines {
				if ring(line) {
					rang++
				}
				if strings.Contains(line, "grant open") && rang < c.rings {
					t.Error("it opened before it rang")
				}
			}
			if rang != c.rings {
				t.Errorf("rang %d times, want %d\n%s", rang, c.rings, m.Log)
			}
			m.Clock.Pass(601 * time.Second)
			a.reconcile(t.Context())
			m.WantPresent(stem, false)
		})
	}
}
