package summary

import (
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func TestFormerHostLabelsMatchOnlyGrantsRequestedBeforeTheyChanged(t *testing.T) {
	site := func(name string) map[string]string { return map[string]string{"site": name} }
	host := Enrolment{Index: 1, Labels: site("fra")}
	doc := &policy.Document{}
	for i, name := range []string{"ber", "fra", "ber", "ams"} { // at the indexes 10, 20, 30 and 40
		next := &policy.Document{V: 6, HostLabels: []policy.HostLabels{{Hosts: []statement.HostName{"h1"}, Labels: site(name)}}}
		host.Former = host.FormerAfter("h1", doc, next, uint64(10*i+10))
		doc = next
	}
	if len(host.Former) != 2 {
		t.Errorf("former labels: %v", host.Former)
	}
	report := &event.HostReported{Header: event.Header{Index: 50}, Host: "h1"}
	for _, c := range []struct {
		site  string
		filed uint64
		want  bool
	}{{"fra", 5, true}, {"fra", 25, true}, {"fra", 35, false}, {"ber", 35, true}, {"ber", 45, false}, {"ams", 45, true}, {"lon", 5, false}} {
		if got := (GrantScope{RequestIndex: c.filed, Labels: site(c.site)}).HasReporter(report, host.Under("h1", doc)); got != c.want {
			t.Errorf("a grant for site=%s, filed at %d: %v", c.site, c.filed, got)
		}
	}
}
