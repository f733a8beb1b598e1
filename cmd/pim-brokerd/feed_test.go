//go:build root && slow

package main

import (
	"encoding/json/v2"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func TestDefaultRsyslogDoesNotTruncateTheEventOfAGrantFor100Hosts(t *testing.T) {
	r := newTestCluster(t)
	dir := filepath.Dir(r.chain)
	address := freeAddress()
	var hosts []statement.HostName
	dave := r.as("dave")
	for i := range 100 {
		_, identity := brokertest.PrivateKey(t)
		hosts = append(hosts, statement.HostName(fmt.Sprintf("web-%03d.frankfurt.production.bank.example", i)))
		_, err := r.submit(dave, r.deployment.Enrolment(hosts[i], "web", identity))
		r.must(err)
	}
	r.startSyslog(dir, address)
	r.configure(fmt.Sprintf("feed: [{name: siem, url: 'syslog+tls://%s', ca: %s/syslog.crt, format: ocsf}]", address, dir))
	_, err := r.submit(r.as("alice"), r.deployment.SignRequest("alice", "web-deploy", "", 600, r.deployment.Keys["alice"],
		func(q *statement.Request) { q.Hosts = hosts }))
	r.must(err)
	r.waitFor("each host of the grant in rsyslog's file", func() bool {
		written, _ := os.ReadFile(dir + "/syslog.log")
		var got []statement.HostName
		for line := range strings.Lines(string(written[:strings.LastIndex(string(written), "\n")+1])) {
			var event struct {
				Row summary.Event `json:"unmapped"`
			}
			if text, is := strings.CutPrefix(line, "1 pim-ssh GrantOpened "); is {
				r.must(json.Unmarshal([]byte(text), &event))
				got = append(got, event.Row.Hosts...)
			}
		}
		return slices.Equal(slices.Compact(slices.Sorted(slices.Values(got))), hosts)
	})
}

func (r *testCluster) requestAndReturn() {
	asked := r.newRequest("alice")
	for _, p := range []statement.Proof{asked, r.returnOf("alice", asked)} {
		_, err := r.submit(r.as("alice"), p)
		r.must(err)
	}
}

// exportCursor returns the cursor of the export named siem, or the zero value while no broker answers.
func (r *testCluster) exportCursor() api.Delivery {
	all, _ := r.as("frank").Deliveries(r.t.Context())
	return all["siem"]
}

// awaitExport waits until a receiver has every row from index first onwards, in order, and the brokers' export cursor
// has reached the end of the audit log.
func (r *testCluster) awaitExport(first int, got received) {
	r.t.Helper()
	r.waitFor("every row at the receiver", func() bool { return slices.Equal(distinct(r.t, got(), first), r.idsSince(first)) })
	r.waitFor("the cursor to reach the end", func() bool { return r.exportCursor().Events == uint64(len(r.log(""))) })
}

func TestSIEMExportOfPastEventsContinuesAfterTheLeaderFails(t *testing.T) {
	r := newTestCluster(t)
	r.requestAndReturn()
	last := clock()
	r.waitFor("those events to be in the past", func() bool { return clock() > last })
	var down atomic.Bool
	down.Store(true)
	settings, got := r.startWebhook(filepath.Dir(r.chain), &down)
	r.configure("feed: [{name: siem, start: beginning, " + settings + "}]")
	r.waitFor("the first attempt", func() bool { return r.exportCursor().Failures > 0 })
	r.kill(r.leader())
	down.Store(false)
	r.awaitExport(0, got)
}
