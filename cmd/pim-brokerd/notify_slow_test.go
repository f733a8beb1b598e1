//go:build slow

package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestNoNotificationIsLostWhenBrokersAreKilled(t *testing.T) {
	r := newTestClusterWithPolicy(t, func(doc *policy.Document) { // so that each grant raises an alert
		doc.Alerts = map[policy.AlertRule]policy.AlertSetting{policy.UnapprovedGrant: {Severity: policy.Warning}}
	})
	dir := filepath.Dir(r.chain)
	mailAt := freeAddress()
	syslogAt := freeAddress()
	var down atomic.Bool
	_, mail := r.startMail(mailAt)
	syslog, stopSyslog := r.startSyslog(dir, syslogAt)
	hookAt, hook := r.startWebhook(dir, &down)
	feedAt, feed := r.startWebhook(dir, &down)
	r.configure(fmt.Sprintf(`notify:
  - {name: mail, url: "smtp://%s/?from=pim@test&to=all@test", events: [all]}
  - {name: hook, %s, events: [all]}
feed:
  - {name: syslog, url: "syslog+tls://%s", ca: %s/syslog.crt}
  - {name: https, %s, format: ocsf}
`, mailAt, hookAt, syslogAt, dir, feedAt))

	first := len(r.log(""))
	alice := r.as("alice")
	killLeader := func() { leader := r.leader(); r.kill(leader); r.leader(); r.start(leader) }
	stopReceivers := func() {
		down.Store(true)
		// Syslog has no acknowledgement, so an rsyslog that stops may lose what it has just read.
		sent := len(r.idsSince(first))
		r.waitFor("all so far at syslog", func() bool { return len(distinct(t, syslog(), first)) >= sent })
		stopSyslog()
	}
	faults := map[int]func(){30: killLeader, 60: stopReceivers, 90: killLeader,
		120: func() { down.Store(false); r.startSyslog(dir, syslogAt) }, 150: killLeader,
		180: func() { r.kill("b1"); r.kill("b2"); r.kill("b3"); r.startAll() }}
	for i := range 250 {
		if fault := faults[i]; fault != nil {
			fault()
		}
		asked := r.newRequest("alice")
		for _, p := range []statement.Proof{asked, r.returnOf("alice", asked)} {
			_, err := r.submit(alice, p)
			r.must(err)
		}
	}
	want := r.idsSince(first)
	for name, got := range map[string]received{"mail": mail, "hook": hook, "syslog": syslog, "https": feed} {
		for have := 0; have < len(want); { // each step has its own patience
			r.waitFor("more at "+name, func() bool { return len(distinct(t, got(), first)) > have })
			have = len(distinct(t, got(), first))
		}
		if ids := distinct(t, got(), first); !slices.Equal(ids, want) || len(want) < 1000 {
			t.Errorf("%s got\n%v\nwant\n%v", name, ids, want)
		}
		t.Logf("%s: %d deliveries of %d events and alerts", name, len(got()), len(want))
	}
}
