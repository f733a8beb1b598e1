package server

import (
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
)

func TestThreat_ABlockerReadsNoMoreThanAnOutsider(t *testing.T) {
	m := newAccessTable(t)
	m.broker.revise(brokertest.WithBlocker)
	outsider := m.callers[0]
	blocker := m.person("mallory", "blocker")
	blocker.peers = outsider.peers
	except := map[string]string{"GET /v1/whoami": "mallory", "GET /v1/subjects/{person}": "ok", "GET /v1/proposals": "ok",
		"POST /v1/statements": "denied"}
	for _, route := range api.Routes() {
		want, differs := except[route.Pattern]
		if !differs {
			want = m.call(route, outsider)
		}
		if got := m.call(route, blocker); got != want {
			t.Errorf("%s %s: got %s, want %s", route.Method(), route.Path(), got, want)
		}
	}
}
