package api

import (
	"encoding/base64"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func FuzzHostSearch(f *testing.F) {
	f.Add(`{"filter":{"names":[]}}`)
	f.Add(`{"filter":{"answers_to":["[DB1.]:7"],"patterns":["d*","["],"labels":{"tier":"db"},"limit":1},"complete":""}`)
	f.Fuzz(func(t *testing.T, text string) {
		search, err := ParseHostSearch(base64.RawURLEncoding.EncodeToString([]byte(text)))
		if err != nil {
			return
		}
		q, _ := search.encode()
		again, err := ParseHostSearch(q)
		labels := map[string]string{"tier": "db"}
		if len(q) <= maxSearch && (err != nil || again.Filter.Matcher()("db1", nil, labels) != search.Filter.Matcher()("db1", nil, labels)) {
			t.Errorf("%s is read as %+v, and then as %+v: %v", text, search, again, err)
		}
	})
}

func TestFilterWithTwoSelectorsMatchesOnlyHostsThatBothSelect(t *testing.T) {
	hosts := map[statement.HostName]map[string]string{"a": {"tier": "db"}, "b": {"tier": "db", "site": "x"}, "c": {"tier": "web"}}
	selectors := []policy.Selector{{}, {Any: true}, {Names: []statement.HostName{"a", "b"}}, {Names: []statement.HostName{"c"}},
		{Labels: hosts["a"]}, {Labels: hosts["c"]}, {Labels: map[string]string{"site": "x"}}}
	for _, one := range selectors {
		for _, other := range selectors {
			matches := HostFilter{}.Within(one).Within(other).Matcher()
			for name, labels := range hosts {
				if want := one.Selects(name, labels) && other.Selects(name, labels); matches(name, nil, labels) != want {
					t.Errorf("%v within %v: want %v for %s", one, other, want, name)
				}
			}
		}
	}
}
