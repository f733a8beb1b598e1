package client

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/client/hoststore"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// lyingFleet is a client together with a fake broker that claims a large fleet, and answers every search as the test
// chooses.
type lyingFleet struct {
	*poolClient
	mu         sync.Mutex
	next       api.HostMatches
	wholeLists int
}

func startLyingFleet(t *testing.T) *lyingFleet {
	p := brokertest.NewWithPools(t, nil)
	b := startBrokerOf(t, p.Deployment)
	l := &lyingFleet{poolClient: newPoolClient(t, p)}
	l.config.Broker = b.address
	l.config.Person = "alice"
	l.config.Signer = p.Keys["alice"]
	b.routes.HandleFunc("GET /v1/host-search", func(w http.ResponseWriter, _ *http.Request) {
		l.mu.Lock()
		defer l.mu.Unlock()
		b.answer(w, l.next)
	})
	b.routes.HandleFunc("GET /v1/hosts", func(w http.ResponseWriter, _ *http.Request) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.wholeLists++
		b.answer(w, api.Hosts{Hosts: l.next.Hosts})
	})
	return l
}

// matchesOf returns a search result that lists the enrolments under false names and labels.
func matchesOf(enrolments ...statement.Proof) api.HostMatches {
	answer := api.HostMatches{Enrolled: 100_000}
	for i, proof := range enrolments {
		answer.Hosts = append(answer.Hosts, api.HostView{Name: statement.HostName(fmt.Sprint("x", i)), Enrolment: proof,
			Labels: map[string]string{"tier": "db"}})
	}
	return answer
}

func (l *lyingFleet) search(filter api.HostFilter, answer api.HostMatches) (FoundHosts, error) {
	l.mu.Lock()
	l.next = answer
	l.warnings = ""
	l.mu.Unlock()
	return l.FindHosts(l.T.Context(), filter)
}

// wantKey searches for one host, and checks that both the result and the client's cache have machine's SSH host key. If
// machine is nil, the host must be unknown.
func (l *lyingFleet) wantKey(name statement.HostName, machine ssh.Signer, answer api.HostMatches) {
	l.T.Helper()
	var want []statement.Key
	if machine != nil {
		key, _ := statement.KeyOf(machine.PublicKey())
		want = append(want, key)
	}
	found, err := l.search(api.HostsNamed(name), answer)
	known, _ := l.KnownHosts(string(name))
	if err != nil || !slices.Equal(found.Hosts[name].Keys, want) || !slices.Equal(known[name].Keys, want) {
		l.T.Fatalf("%s has the keys %v, offline %v, want %v: %v\n%s", name, found.Hosts[name].Keys, known[name].Keys, want, err, l.warnings)
	}
}

func (l *lyingFleet) rekeyed(name statement.HostName, enrolment statement.Proof, identity, to ssh.Signer, sequence uint64) api.HostMatches {
	key, _ := statement.KeyOf(to.PublicKey())
	report := statement.Report{Head: l.Pools.Head(statement.KindReport, ""), What: statement.HostKeysChanged,
		Service: "pim-hostd", Sequence: sequence, At: brokertest.Now(), HostKeys: []statement.Key{key}}
	report.Host = name
	proof, err := statement.Sign(report, identity)
	if err != nil {
		l.T.Fatal(err)
	}
	answer := matchesOf(enrolment)
	answer.Hosts[0].Rekeyed = &proof
	return answer
}

func TestBrokerCannotSwapAHostsKeyInSearchResults(t *testing.T) {
	l := startLyingFleet(t)
	machine := brokertest.Key(t)
	thief := brokertest.Key(t)
	newKey := brokertest.Key(t)
	older := l.Enrolment("db1", "db", thief)
	db1 := l.Enrolment("db1", "db", machine)
	l.wantKey("db1", nil, matchesOf(l.Enrol(l.HostTokenBy("dave", l.BrokerSigner(), "db1", nil, nil), "db1", thief, 0)))
	l.wantKey("db1", machine, matchesOf(db1))
	l.wantKey("db1", machine, matchesOf(older))
	l.wantKey("db2", nil, matchesOf(older)) // in the answer to another search
	l.wantKey("db1", machine, l.rekeyed("db1", db1, thief, thief, 9))
	l.wantKey("db1", newKey, l.rekeyed("db1", db1, machine, newKey, 2))
	l.wantKey("db1", newKey, l.rekeyed("db1", db1, machine, thief, 1))
	l.wantKey("db1", newKey, matchesOf(db1))
}

func TestBrokerCannotReviveRemovedHostInSearchResults(t *testing.T) {
	l := startLyingFleet(t)
	stolen := brokertest.Key(t)
	pooled := brokertest.Key(t)
	db1 := l.Enrolment("db1", "db", stolen)
	app1 := l.Enrol(l.ByKey("app-1"), "app-1", pooled, 0)
	l.wantKey("db1", stolen, matchesOf(db1, app1))
	removals := matchesOf()
	removals.Removed = []statement.Proof{l.removalOf("db1", stolen, 0), l.removalOf("app-1", pooled, 0)}
	l.wantKey("db2", nil, removals)
	l.wantKey("db1", nil, matchesOf(db1))
	l.wantKey("app-1", nil, matchesOf(l.Enrol(l.ByKey("app-1"), "app-1", pooled, 1)))
}

func TestBrokerCannotReviveFormerPoolHostInSearchResults(t *testing.T) {
	for _, filter := range []api.HostFilter{api.HostsNamed("web-1"), {Labels: map[string]string{"tier": "web"}}} {
		l := startLyingFleet(t)
		machine := brokertest.Key(t)
		token := l.ByInstance(l.Cloud, "1")
		past := l.Enrol(token, "web-1", machine, -3600)
		l.wantKey("web-1", machine, matchesOf(past))
		l.wantKey("db1", nil, matchesOf()) // this says nothing about web-1
		l.wantKey("web-1", machine, matchesOf(past))
		if _, err := l.search(filter, matchesOf()); err != nil {
			t.Fatal(err)
		}
		l.wantKey("web-1", nil, matchesOf(past))
		l.wantKey("web-1", machine, matchesOf(l.Enrol(token, "web-1", machine, 0))) // only the machine itself can return
	}
}

// An honest broker sends the removals for each name in a search, even if the rest of the filter excludes that host.
func TestPoolHostStaysKnownWhenEarlierHostWithSameNameIsRemoved(t *testing.T) {
	l := startLyingFleet(t)
	machine := brokertest.Key(t)
	current := l.Enrol(l.ByInstance(l.Cloud, "1"), "web-1", machine, -3600)
	l.wantKey("web-1", machine, matchesOf(current))
	filter := api.HostsNamed("web-1")
	answer := matchesOf()
	filter.Labels = map[string]string{"tier": "db"}
	answer.Removed = []statement.Proof{l.removalOf("web-1", brokertest.Key(t), 7200)}
	if _, err := l.search(filter, answer); err != nil {
		t.Fatal(err)
	}
	l.wantKey("web-1", machine, matchesOf(current))
}

func TestCopiedHostKeyIsRefusedEvenIfSearchResultsOmitItsOwner(t *testing.T) {
	l := startLyingFleet(t)
	victim := brokertest.Key(t)
	copier := brokertest.Key(t)
	l.wantKey("db1", victim, matchesOf(l.Enrolment("db1", "db", victim)))
	l.wantKey("app-1", nil, matchesOf(l.Enrol(l.ByKey("app-1"), "app-1", victim, 0)))
	l.wantKey("app-2", nil, l.rekeyed("app-2", l.Enrol(l.ByKey("app-2"), "app-2", copier, 0), copier, victim, 1))
}

func TestHostSearchRejectsNewHostEnrolledByFormerOperator(t *testing.T) {
	l := startLyingFleet(t)
	machine := brokertest.Key(t)
	db1 := l.Enrolment("db1", "db", machine)
	late := l.Enrolment("db2", "db", brokertest.Key(t))
	l.revise(func(doc *policy.Document) { doc.Operators = []statement.Person{"carol"} })
	l.wantKey("db1", machine, matchesOf(db1))
	l.revise(func(*policy.Document) {})
	l.wantKey("db2", nil, matchesOf(db1, late))
	if l.wholeLists != 1 {
		t.Errorf("the whole list was fetched %d times, want once", l.wholeLists)
	}
}

func TestClientRejectsIncompleteHostSearchResults(t *testing.T) {
	l := startLyingFleet(t)
	filter := api.HostFilter{Labels: map[string]string{"tier": "db"}}
	answer := matchesOf(l.Enrolment("db1", "db", brokertest.Key(t)), l.Enrolment("web1", "web", brokertest.Key(t)))
	if found, err := l.search(filter, answer); err != nil || len(found.Hosts) != 1 || found.Hosts["db1"].Token.Name == "" {
		t.Errorf("found %v: %v", slices.Collect(maps.Keys(found.Hosts)), err)
	}
	for what, lie := range map[string]func(*api.HostMatches){
		"omits hosts without a limit": func(m *api.HostMatches) { m.Omitted = 7 },
		"omits a negative number":     func(m *api.HostMatches) { m.Omitted = -1 },
		"repeats its page":            func(m *api.HostMatches) { m.More = true },
	} {
		cut := answer
		lie(&cut)
		if _, err := l.search(filter, cut); err == nil {
			t.Errorf("accepted a broker that %s", what)
		}
	}
}

func TestSmallFleetHostListIsRefetchedWhenChanged(t *testing.T) {
	l := startLyingFleet(t)
	machine := brokertest.Key(t)
	both := matchesOf(l.Enrolment("db1", "db", machine), l.Enrolment("db2", "db", brokertest.Key(t)))
	both.Version = api.Hosts{Hosts: both.Hosts}.Version()
	hiding := both
	hiding.Hosts = both.Hosts[:1]
	l.wantKey("db1", machine, hiding)
	for _, step := range []struct {
		before func()
		lists  int
	}{
		{func() {}, 2}, {func() {}, 2},
		{func() { os.Remove(filepath.Join(l.config.Dir, hoststore.File)) }, 2},
		{func() { l.revise(func(*policy.Document) {}) }, 2},
		{func() { hoststore.Reset(l.config.Dir) }, 3},
	} {
		step.before()
		l.wantKey("db1", machine, both)
		if l.wholeLists != step.lists {
			t.Fatalf("the whole list was fetched %d times, want %d", l.wholeLists, step.lists)
		}
	}
}

func TestLargeFleetHostListIsRefetchedIfChangesMayBeMissing(t *testing.T) {
	l := startLyingFleet(t)
	machine := brokertest.Key(t)
	answer := matchesOf(l.Enrolment("db1", "db", machine))
	if _, err := l.search(api.HostFilter{}, answer); err != nil {
		t.Fatal(err)
	}
	key := func() statement.Key { return signtest.Public(brokertest.Key(t)) }
	addBroker := func(doc *policy.Document) {
		doc.Brokers["b9"] = policy.Broker{Address: "127.0.0.1:9", Identity: key(), CA: key(), Log: key()}
	}
	for _, step := range []struct {
		before func()
		lists  int
	}{
		{func() { l.revise(addBroker) }, 1},
		{func() { l.revise(func(doc *policy.Document) { delete(doc.Brokers, "b9") }) }, 2},
		{func() { answer.Position.Epoch++ }, 3},
		{func() {}, 3},
	} {
		step.before()
		l.wantKey("db1", machine, answer)
		if l.wholeLists != step.lists {
			t.Fatalf("the whole list was fetched %d times, want %d", l.wholeLists, step.lists)
		}
	}
}

func TestFormerOperatorsHostIsAcceptedEvenIfCacheHasOnlyOtherDomains(t *testing.T) {
	l := startLyingFleet(t)
	eu := brokertest.Key(t)
	us := brokertest.Key(t)
	used := l.Enrolment("db.eu.example", "db", eu)
	other := l.Enrolment("db.us.example", "db", us)
	l.wantKey("db.eu.example", eu, matchesOf(used))
	l.revise(func(doc *policy.Document) { doc.Operators = []statement.Person{"carol"} })
	l.wantKey("db.us.example", us, matchesOf(used, other))
}
