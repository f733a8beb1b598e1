package server

import (
	"fmt"
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

func TestHostSearchReturnsMatchingHostsAndThoseWithConflictingKeys(t *testing.T) {
	p := &brokertest.Pools{Cloud: brokertest.NewProvider(t, "cloud")}
	p.PoolKey, _ = brokertest.PrivateKey(t)
	s := newTestBroker(t, p.AddTo, func(server *Server, _ *Listener) { server.hostsPerPage = 2 })
	p.Deployment = s.deployment
	owner := brokertest.Key(t)
	s.mustSubmit(p.Enrolment("db2", "db", owner))
	ofDB2, _ := statement.KeyOf(owner.PublicKey())
	ofImage, _ := statement.KeyOf(brokertest.Key(t).PublicKey())
	for name, key := range map[statement.HostName]statement.Key{"app-1": ofDB2, "app-2": ofImage, "app-3": ofImage} {
		body, signers := p.DraftEnrolment(p.ByKey(name), name, brokertest.Key(t))
		body.HostKeys = []statement.Key{key}
		proof, err := statement.Sign(body, signers...)
		s.must(err)
		s.mustSubmit(proof)
	}
	many := api.HostsNamed("web1", "db1")
	for n := range statement.MaxHosts {
		many.Names = append(many.Names, statement.HostName(fmt.Sprint("missing", n)))
	}
	names := func(views []api.HostView) (all []statement.HostName) {
		for _, view := range views {
			all = append(all, view.Name)
		}
		return all
	}
	for want, filter := range map[string]api.HostFilter{
		"[] []":             {AnswersTo: []string{brokertest.PoolAddress}},
		"[db1] []":          {AnswersTo: []string{"[DB1.]:2222"}},
		"[db1 web1] []":     many,
		"[db1 db2 web1] []": {Patterns: []string{"db?", "w*"}},
		"[db2] []":          {Patterns: []string{"*2"}, Labels: map[string]string{"tier": "db"}},
		"[app-1] [db2]":     api.HostsNamed("app-1"),
		"[app-2] [app-3]":   api.HostsNamed("app-2"),
	} {
		found, err := s.clientOf("alice").SearchHosts(t.Context(), api.HostSearch{Filter: filter})
		if got := fmt.Sprint(names(found.Hosts), names(found.Rivals)); err != nil || got != want {
			t.Errorf("got %s, want %s: %v", got, want, err)
		}
	}
}
