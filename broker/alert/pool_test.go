package alert

import (
	"testing"

	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestScaleInRaisesNoAlert(t *testing.T) {
	r := newRecord(t, nil)
	r.Add(&event.HostEnrolled{Host: "db1"}, &event.HostEnrolled{Host: "gone"})
	r.report(statement.HostReady, statement.Enforcing)
	r.Add(&event.HostDropped{PoolHost: event.PoolHost{Host: "db1"}}, &event.HostDropped{PoolHost: event.PoolHost{Host: "gone"}})
	r.Now += 3 * day
	r.Add(&event.HostRenewed{Host: "db1", Returned: true})
	r.Now += hour
	r.report(statement.HostReady, statement.Observing)
	if silent, observing := r.alerts(policy.HostSilent), r.alerts(policy.HostObserving); len(silent) > 0 || len(observing) != 1 {
		t.Errorf("want only that the host which returned stopped enforcing: %+v, %+v", silent, observing)
	}
	r.Now += 6 * day
	if silent := r.alerts(policy.HostSilent); len(silent) != 1 || len(r.detector.Hosts) != 1 {
		t.Errorf("a week later: %+v, and %d hosts are remembered", silent, len(r.detector.Hosts))
	}
}
