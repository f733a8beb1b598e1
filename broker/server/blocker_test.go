package server

import (
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
)

func TestThreatABlockerReadsNoMoreThanAnOutsider(t *testing.T) {
	m := newAccessTable(t)
	m.broker.revise(brokertest.WithBlocker)
	outsider, blocker := m.callers[0], m.person("mallory", "blocker")
	blocker.peers = outsider.peers
	except := map[api.RouteName]string{api.RouteWhoami: "mallory", api.RouteSubjectsOf: "ok", api.RouteProposals: "ok",
		api.RouteStatements: "denied"}
	for _, route := range api.Routes() {
		want, differs := except[route.Name]
		if !differs {
			want = m.call(route, outsider)
		}
		if got := m.call(route, blocker); got != want {
			t.Errorf("%s %s: got %s, want %s", route.Method, route.Path, got, want)
		}
	}
}
