package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/api"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
)

func TestHostStatesCanBeQueriedForListOfNames(t *testing.T) {
	s := newTestBroker(t, nil, nil)
	for _, host := range []statement.HostName{"db1", "web1"} {
		s.server.hostStates.put(host, receivedState{state: readyState(hoststate.Finding{ID: "harmless"}), at: time.Now().Add(time.Minute)})
	}
	unknown := func(n, digits int) (names []statement.HostName) {
		for i := range n {
			names = append(names, statement.HostName(fmt.Sprintf("h%0*d", digits, i)))
		}
		return names
	}
	both := []statement.HostName{"db1", "web1"}
	for name, c := range map[string]struct{ asked, want []statement.HostName }{
		"sorted, and each once":          {[]statement.HostName{"web1", "db1", "web1"}, both},
		"only unknown names":             {unknown(2, 3), nil},
		"one name more than a request":   {append(unknown(api.MaxNamedHosts, 3), "web1"), both[1:]},
		"names too long for one request": {append(unknown(150, 60), both...), both},
	} {
		views, err := s.clientOf("dave").HostStatesOf(t.Context(), c.asked...)
		if err != nil || !slices.EqualFunc(views, c.want, func(v api.HostStateView, want statement.HostName) bool {
			return v.Host == want && len(v.State.Findings) == 0 && v.State.More == 1
		}) {
			t.Errorf("%s: %+v, %v", name, views, err)
		}
	}
	route := checkedRoute{route: api.Route{Pattern: "GET /v1/host-states", Query: []string{"host"}}}
	most := strings.Repeat("host=a&", api.MaxNamedHosts)
	if route.checkQuery(most) != nil || route.checkQuery(most+"host=a") == nil {
		t.Errorf("the route does not take exactly %d names", api.MaxNamedHosts)
	}
}
