package notify

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/summary"
)

func TestDrillAlertSavedByEarlierReleaseIsStillShownAsDrill(t *testing.T) {
	saved := alert.Alert{Rule: policy.BreakglassEntry, Severity: policy.Critical, Host: "db1",
		Text: "drill, announced by dave: custodians entered db1 by break-glass"}
	m := message{Event: saved.Summary()}
	if got := m.title(); m.Kind != summary.KindAlert || got != "critical: break-glass drill, started on db1" {
		t.Error(got)
	}
}

func TestSavedRecipientDescriptionMatchesEarlierReleases(t *testing.T) {
	if got := (route{filter: filter{perPerson: true}}).recipients(); got != "per_person=true issuer= mailboxes=1" {
		t.Error(got)
	}
}
