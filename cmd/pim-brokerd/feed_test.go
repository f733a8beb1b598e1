package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

func TestAGrantForAHundredHostsPassesAStockRsyslog(t *testing.T) {
	r := newTestCluster(t)
	dir, address := filepath.Dir(r.chain), freeAddress()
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
	_, err := r.submit(r.as("alice"), r.deployment.Ask("alice", "web-deploy", "", 600, r.deployment.Keys["alice"],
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
