//go:build slow

package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/broker/rules/fsm"
)

func TestMetricsCoverEveryDocumentedLimit(t *testing.T) {
	r := newTestCluster(t)
	sum := r.serveMetrics()
	used := func(limit string) float64 { return sum(`pim_broker_limit_used_ratio{limit="`+limit+`"}`) / 3 }
	_, err := r.submit(r.as("alice"), r.newRequest("alice"))
	r.must(err)
	r.waitFor("alice's grant in the metrics", func() bool { return used("open_requests") > 0.99/fsm.MaxOpen })
	page, err := os.ReadFile("../../packaging/doc/dev/limits.md")
	r.must(err)
	_, brokers, _ := strings.Cut(string(page), "\n## Brokers\n")
	brokers, _, _ = strings.Cut(brokers, "\n## ")
	listed := regexp.MustCompile("metric `(\\w+)`").FindAllStringSubmatch(brokers, -1)
	for _, match := range listed {
		if share := used(match[1]); share < 0 || share > 1 {
			t.Errorf("%s: %v", match[1], share)
		}
	}
	if len(listed) < 16 {
		t.Errorf("the page lists %d limits of brokers", len(listed))
	}
}
