package alert

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestAdminMayAcknowledgeOwnAlertOnlyIfThereIsNoOtherAdmin(t *testing.T) {
	for name, c := range map[string]struct {
		groups           []policy.Name
		auditors         []statement.Person
		isMarked, closes bool
	}{
		"alone":               {isMarked: true, closes: true},
		"without saying so":   {},
		"beside an auditor":   {isMarked: true, auditors: []statement.Person{"frank"}},
		"beside an SSO group": {isMarked: true, groups: []policy.Name{"corp:audit"}},
	} {
		d := New(nil)
		d.doc = &policy.Document{People: map[statement.Person]policy.PersonEntry{"dave": {}, "frank": {}},
			Operators: []statement.Person{"dave"}, Auditors: c.auditors, AuditorGroups: c.groups}
		d.raise(policy.NewNetwork, Alert{Person: "dave", Network: "192.0.2.0/24"}, "a new network")
		d.raise(policy.UnusualHour, Alert{Person: "dave"}, "an unusual hour")
		d.acknowledge(statement.Acknowledgement{Head: statement.Head{Person: "dave"}, Own: c.isMarked,
			Alerts: []statement.AlertID{d.Alerts[0].ID, d.Alerts[1].ID}})
		if (d.Open() == 0) != c.closes || d.People["dave"] != nil {
			t.Errorf("%s: %d alerts are open, and the baseline is %+v", name, d.Open(), d.People["dave"])
		}
	}
}
