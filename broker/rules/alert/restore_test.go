package alert

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestReportGapRaisesNoAlertForHostReenrolledAfterRestore(t *testing.T) {
	r := newTestLog(t, nil)
	enrolWithGap := func(host statement.HostName, tokenAt statement.Time) {
		token := brokertest.Unsigned(statement.HostToken{Head: statement.Head{Created: tokenAt}})
		r.Add(&event.HostEnrolled{Host: host, Proof: brokertest.Unsigned(statement.Enrolment{Token: token})},
			&event.HostReported{Host: host, Missed: 1})
	}
	r.Add(&event.EpochBegun{Epoch: 1, Person: "dave"})
	r.Now += hour
	enrolWithGap("forgotten", r.Now-2*hour)
	if missing := r.alerts(policy.ReportsMissing); len(missing) != 0 {
		t.Errorf("with a token from before the restore: %+v", missing)
	}
	enrolWithGap("new", r.Now)
	r.Add(&event.HostReported{Host: "forgotten", Missed: 1})
	if missing := r.alerts(policy.ReportsMissing); len(missing) != 2 {
		t.Errorf("want the gap of a new host, and the second one of the forgotten host: %+v", missing)
	}
}
