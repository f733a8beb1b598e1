package alert

import (
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// newDirectoryRecord has a role db-admin that only directory groups ask for and approve, with a review.
func newDirectoryRecord(t *testing.T) *record {
	return newRecord(t, func(doc *policy.Document) {
		brokertest.NewProvider(t, "corp").AddTo(doc)
		changeRole("db-admin", func(r *policy.Role) {
			r.Eligible, r.Approvals.From = []policy.Name{"corp:dba"}, []policy.Name{"corp:leads"}
			r.Trusts = []statement.IssuerName{"corp"}
			r.Review = &policy.EligibilityReview{Every: 30 * day, Within: 7 * day, By: []policy.Name{"approvers"}}
		})(doc)
	})
}

func TestSamePairFiresWhereADirectoryGroupApproves(t *testing.T) {
	r := newDirectoryRecord(t)
	for range 20 {
		r.Open(r.Ask("zoe@corp", "db-admin", "db1", office, "work"), "lena@corp")
	}
	if all := r.alerts(policy.SamePair); len(all) != 1 || !strings.Contains(all[0].Summary().What, "any member of corp:leads") {
		t.Errorf("alerts: %+v", all)
	}
}

func TestEachRoundNamesTheGroupsThatItDoesNotReview(t *testing.T) {
	r := newDirectoryRecord(t)
	r.Now += 45 * day
	all := r.alerts(policy.EligibilityDue)
	if len(all) != 2 || !strings.Contains(all[1].Summary().What, "not reviewed here: corp:dba (review the members in the identity provider)") {
		t.Errorf("alerts: %+v", all)
	}
}
