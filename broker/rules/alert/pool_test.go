package alert

import (
	"slices"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

func TestHostLeavingAutoscaledPoolRaisesNoAlert(t *testing.T) {
	r := newTestLog(t, nil)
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

func TestMissingReportsOfPoolHostRaiseAlertUnlessItMayBeAReturningHost(t *testing.T) {
	for name, c := range map[string]struct {
		age     statement.Seconds // of the machine's first token
		restore bool
		alerts  int
	}{
		"a new machine":               {alerts: 1},
		"new since the restore":       {restore: true, alerts: 1},
		"older than the restore":      {age: 2 * hour, restore: true},
		"away for more than one week": {age: statement.MaxPoolToken + 1},
	} {
		r := newTestLog(t, nil)
		if c.restore {
			r.Add(&event.EpochBegun{Epoch: 1, Person: "dave"})
		}
		r.Now += hour
		token := statement.HostToken{Head: statement.Head{Created: r.Now}, Name: "web-1", Key: signtest.Public(r.deployment.CA),
			Expires: r.Now + 1, Pool: "web", Admitted: r.Now.Add(-c.age)}
		r.Add(&event.HostEnrolled{Host: "web-1", Proof: brokertest.Unsigned(statement.Enrolment{Token: brokertest.Unsigned(token)})},
			&event.HostReported{Host: "web-1", Missed: 3})
		if got := r.alerts(policy.ReportsMissing); len(got) != c.alerts {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestADuplicateHostKeyRaisesAnAlert(t *testing.T) {
	r := newTestLog(t, nil)
	p := brokertest.NewWithPools(t, nil)
	keys := map[string]ssh.Signer{"a": brokertest.Key(t), "b": brokertest.Key(t), "c": brokertest.Key(t)}
	enrolment := func(pool statement.PoolName, key string) statement.Proof {
		if pool == "" {
			return p.Enrolment("db1", "db", keys[key])
		}
		return p.Enrol(p.ByKey("app-1"), "app-1", keys[key], 0)
	}
	r.Add(&event.HostEnrolled{Host: "db1", Proof: enrolment("", "a")}, &event.HostEnrolled{Host: "clone", Proof: enrolment("", "a")},
		&event.HostEnrolled{Host: "app-1", Proof: enrolment("app", "b")}, &event.HostRenewed{Host: "app-1", Proof: enrolment("app", "b")},
		&event.HostEnrolled{Host: "gone", Proof: enrolment("app", "c")}, &event.HostDropped{PoolHost: event.PoolHost{Host: "gone"}},
		&event.HostEnrolled{Host: "app-2", Proof: enrolment("app", "c")})
	if alerts := r.alerts(policy.HostFinding); len(alerts) > 0 {
		t.Fatalf("%+v", alerts)
	}
	r.Add(&event.HostEnrolled{Host: "app-3", Proof: enrolment("app", "a")}, &event.HostRenewed{Host: "app-3", Proof: enrolment("app", "a")},
		&event.HostRenewed{Host: "app-2", Proof: enrolment("app", "b")})
	db1sKey, _ := statement.KeyOf(keys["a"].PublicKey())
	r.Report("app-1", statement.Report{What: statement.HostKeysChanged, HostKeys: []statement.Key{db1sKey}})
	var hosts []statement.HostName
	for _, a := range r.alerts(policy.HostFinding) {
		hosts = append(hosts, a.Host)
	}
	if !slices.Equal(hosts, []statement.HostName{"app-3", "app-2", "app-1"}) {
		t.Errorf("alerts about %v", hosts)
	}
}
