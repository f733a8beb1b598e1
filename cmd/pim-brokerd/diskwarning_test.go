//go:build root

package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage/forecast"
)

// The brokers share 64 MiB, of which their reserves take over a third. By b2's sample all of that came in one day.
func TestOperatorsAreWarnedOfFillingDiskBeforeRequestsAreRefused(t *testing.T) {
	r := newTestClusterIn(t, brokertest.Partition(t, `mount -t tmpfs -o size=64m none "$AT"`), os.Args[0])
	for _, name := range r.names {
		r.kill(name)
	}
	write(t, r.brokers["b2"].dir, forecast.File, fmt.Sprintf(`[{"at":"%s","used":0}]`, clock().Add(-statement.Day)))
	r.startAll()
	dave := r.joinedUser("dave")
	r.waitFor("the alert", func() bool {
		out, _, _ := dave.run("alerts")
		return strings.Contains(out, "disk_filling") && strings.Contains(out, "broker b2 has disk space left for")
	})
	r.waitFor("the status", func() bool {
		_, talk, _ := dave.run("cluster", "status")
		return strings.Count(talk, "days until its disk is full") == 1 && strings.Contains(talk, "b2: days until its disk is full: ")
	})
	_, err := r.submit(r.as("erin"), r.newRequest("erin"))
	r.must(err)
	r.joinedUser("frank").mustRun(0, "audit", "verify")
}
