package server

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/api/auditquery"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

var update = flag.Bool("update", false, "write what the broker does into testdata/access.txt; then read it")

const accessFile = "testdata/access.txt"

// accessCaller is one kind of API caller, with its credentials and the identity under which it submits messages.
type accessCaller struct {
	name   string
	client *api.Client
	person statement.Person
	signer ssh.Signer
	host   statement.HostName
	key    ed25519.PrivateKey
	peers  *api.Peers // calls as another broker does, with the caller's TLS key
}

// TestRoutePermissionsMatchGoldenTableForEveryCaller calls every route as every kind of caller and compares the results
// with testdata/access.txt. Routes with an id ask for alice's grant on db1. A route that the test does not call fails.
func TestRoutePermissionsMatchGoldenTableForEveryCaller(t *testing.T) {
	m := newAccessTable(t)
	var got strings.Builder
	names := make([]string, len(m.callers))
	for i, c := range m.callers {
		names[i] = fmt.Sprintf("%-12s", c.name)
	}
	fmt.Fprintf(&got, "%-28s%s\n", "", strings.TrimRight(strings.Join(names, ""), " "))
	for _, route := range api.Routes() {
		cells := make([]string, len(m.callers))
		for i, c := range m.callers {
			cells[i] = fmt.Sprintf("%-12s", m.call(route, c))
		}
		fmt.Fprintf(&got, "%-27s %s\n", route.Pattern, strings.TrimRight(strings.Join(cells, ""), " "))
	}
	if *update {
		m.broker.must(os.WriteFile(accessFile, []byte(got.String()), 0o600))
	}
	want, err := os.ReadFile(accessFile)
	m.broker.must(err)
	if got.String() != string(want) {
		t.Errorf("the broker does\n%s\nbut %s says\n%s", got.String(), accessFile, want)
	}
}

type accessTable struct {
	broker  *testBroker
	grant   broker.GrantID
	callers []accessCaller
}

func newAccessTable(t *testing.T) *accessTable {
	old := brokertest.Key(t)
	m := &accessTable{broker: newTestBroker(t, func(doc *policy.Document) {
		erin := doc.People["erin"]
		erin.Keys = append(erin.Keys, signtest.Public(old))
		doc.People["erin"] = erin
		fire := doc.Roles["db-admin"]
		fire.Emergency = true
		fire.PlainKey = true
		fire.Eligible = []policy.Name{"alice"}
		fire.Dated = []policy.Eligibility{{Who: "erin", Until: brokertest.Now() + 3600}}
		doc.Roles["fire"] = fire
		brokertest.WithRecordings(doc)
	}, nil)}
	s := m.broker
	s.grant("alice", "fire", "db1", brokertest.Key(t))
	s.mustSubmit(s.deployment.Sign(statement.Renewal{Head: s.deployment.Head(statement.KindRenewal, "erin"),
		Role: "fire", Until: brokertest.Now() + 7200, Reason: "matrix"}, "erin"))
	m.grant = s.grant("alice", "db-admin", "db1", brokertest.Key(t), "bob")
	s.submitReport("db1", commandRequestReport(requestCode, "alice"))
	s.mustSubmit(s.deployment.Sign(statement.Block{Head: s.deployment.Head(statement.KindBlock, "dave"), Of: "erin",
		Keys: []statement.Key{signtest.Public(old)}, Why: "matrix"}, "dave"))
	s.removeKey("erin", signtest.Public(old))
	gone, goneSigner := brokertest.PrivateKey(t)
	s.revise(func(doc *policy.Document) {
		doc.Brokers = maps.Clone(doc.Brokers)
		doc.Brokers["b9"] = policy.Broker{Address: "b9:7443", Identity: signtest.Public(goneSigner),
			CA: signtest.Public(brokertest.Key(t)), Log: signtest.Public(brokertest.Key(t))}
	})
	s.revise(func(doc *policy.Document) {
		doc.Brokers = maps.Clone(doc.Brokers)
		delete(doc.Brokers, "b9")
	})
	s.enrol("db9", "db")
	s.mustSubmit(s.removalOf("db9"))
	s.must(s.publisher.Once())

	stranger := brokertest.New(t, nil)
	foreign := s.reader("alice")
	foreign.Signer = stranger.Keys["alice"]
	removed := s.reader("erin")
	removed.Signer = old
	private, _ := brokertest.PrivateKey(t)
	m.callers = []accessCaller{
		{name: "outsider", client: s.clientOf("")},
		{name: "stranger", client: s.clientWith(foreign), person: "alice", signer: foreign.Signer},
		{name: "removed-key", client: s.clientWith(removed), person: "erin", signer: old},
		m.person("mallory", "mallory"), m.person("alice", "asker"), m.person("erin", "person"),
		m.person("bob", "approver"), m.person("dave", "operator"),
		m.person("frank", "auditor"),
		{name: "host", client: s.hostClient("db1"), host: "db1", key: s.hosts["db1"]},
		{name: "other-host", client: s.hostClient("web1"), host: "web1", key: s.hosts["web1"]},
		{name: "fake-host", client: s.client(api.Config{Policy: s.deployment.Chain.Current(), Identity: private}),
			host: "db1", key: private},
		{name: "broker", client: s.client(api.Config{Policy: s.deployment.Chain.Current(),
			Identity: s.deployment.BrokerKey}), key: s.deployment.BrokerKey},
		{name: "gone-broker", client: s.client(api.Config{Policy: s.deployment.Chain.Current(), Identity: gone}),
			key: gone},
		{name: "gone-host", client: s.hostClient("db9"), host: "db9", key: s.hosts["db9"]},
	}
	for i, c := range m.callers {
		m.callers[i].peers = s.peersWithKey(c.key)
	}
	return m
}

func (m *accessTable) person(person statement.Person, name string) accessCaller {
	return accessCaller{name: name, client: m.broker.clientOf(person), person: person,
		signer: m.broker.deployment.Keys[person]}
}

// peersWithKey returns a client for the routes between brokers. It presents the given TLS key, or none if key is nil.
func (s *testBroker) peersWithKey(key ed25519.PrivateKey) *api.Peers {
	s.t.Helper()
	if key == nil {
		return api.NewPeers(nil)
	}
	own, err := api.SelfSigned(rand.Reader, key)
	s.must(err)
	return api.NewPeers(&own)
}

func (s *testBroker) clientWith(reader *api.Reader) *api.Client {
	return s.client(api.Config{Policy: s.deployment.Chain.Current(), Reader: reader})
}

// removeKey adopts a revision that removes one of a user's keys.
func (s *testBroker) removeKey(person statement.Person, key statement.Key) {
	s.t.Helper()
	s.revise(func(doc *policy.Document) {
		entry := doc.People[person]
		entry.Keys = slices.DeleteFunc(slices.Clone(entry.Keys), func(k statement.Key) bool { return k == key })
		doc.People[person] = entry
	})
}

// revise has dave sign the next revision, and the broker adopt it.
func (s *testBroker) revise(edit func(*policy.Document)) {
	s.t.Helper()
	current := s.deployment.Chain.Current()
	doc := s.deployment.Chain.Next(*current, current.Expires)
	edit(&doc)
	p := s.deployment.SignPolicy(doc, "dave")
	s.mustSubmit(p)
	chain, err := s.deployment.Chain.Advance(p)
	s.must(err)
	s.deployment.Chain = chain
}

// call calls a route and returns its result: ok, what was returned, or the kind of refusal.
func (m *accessTable) call(route api.Route, c accessCaller) string {
	output, err := m.callRoute(route, c)
	switch {
	case err == nil:
		return output
	case broker.KindOf(err) != "":
		return string(broker.KindOf(err))
	default:
		return err.Error()
	}
}

func (m *accessTable) callRoute(route api.Route, c accessCaller) (string, error) {
	ctx := m.broker.t.Context()
	switch route.Pattern {
	case "GET /v1/policy":
		all, err := c.client.Policies(ctx, 0)
		return okCount(len(all.Policies)), err
	case "POST /v1/statements":
		return m.file(ctx, c)
	case "GET /v1/whoami":
		who, err := c.client.Whoami(ctx)
		return string(who.Person), err
	case "GET /v1/roles":
		all, err := c.client.Roles(ctx)
		return okCount(len(all)), err
	case "GET /v1/requests":
		all, err := c.client.AllRequests(ctx)
		return okCount(len(all)), err
	case "GET /v1/requests/{id}":
		_, err := c.client.Request(ctx, string(m.grant.Stem().Request()))
		return "ok", err
	case "GET /v1/grants":
		all, err := c.client.Grants(ctx)
		return okCount(len(all)), err
	case "GET /v1/grants/{id}":
		grant, err := c.client.Grant(ctx, string(m.grant))
		return map[int]string{0: "ok", 1: "certificate"}[len(grant.Certificates)], err
	case "GET /v1/activity/{id}":
		_, err := c.client.Activity(ctx, m.grant, 0)
		return "ok", err
	case "GET /v1/unready/{id}":
		_, err := c.client.Unready(ctx, m.grant.Stem().Request())
		return "ok", err
	case "GET /v1/login/{hash}/{host}": // no caller here knows the request's full hash
		login, err := c.client.Login(ctx, statement.Hash{1}, "db1")
		return "ok" + string(login.Phase), err
	case "GET /v1/inbox":
		all, err := c.client.Inbox(ctx)
		return okCount(len(all)), err
	case "GET /v1/reviews":
		all, err := c.client.Reviews(ctx)
		return okCount(len(all)), err
	case "GET /v1/entries":
		all, err := c.client.Entries(ctx)
		return okCount(len(all)), err
	case "GET /v1/renewals":
		all, err := c.client.Renewals(ctx)
		return okCount(len(all)), err
	case "GET /v1/proposals":
		_, err := c.client.Proposals(ctx)
		return "ok", err
	case "GET /v1/blocked-keys":
		all, err := c.client.BlockedKeys(ctx)
		return okCount(len(all)), err
	case "GET /v1/blocked-subjects":
		_, err := c.client.BlockedSubjects(ctx)
		return "ok", err
	case "GET /v1/subjects/{person}":
		_, err := c.client.SubjectsOf(ctx, "o'zoe+x@corp")
		return "ok", err
	case "GET /v1/alerts":
		_, err := auditquery.Alerts(ctx, c.client, true)
		return "ok", err
	case "GET /v1/eligibility/{role}":
		all, err := auditquery.Eligibilities(ctx, c.client, "db-admin")
		return okCount(len(all.People)), err
	case "GET /v1/events-for":
		_, err := auditquery.EventsFor(ctx, c.client, summary.Lookup{Question: summary.Question{Person: "o'zoe+x@corp"}}, 0)
		return "ok", err
	case "GET /v1/revocations/{id}":
		_, err := c.client.Revocation(ctx, m.grant)
		return "ok", err
	case "GET /v1/early-ends":
		ends, err := c.client.UnconfirmedEnds(ctx)
		return okCount(len(ends)), err
	case "GET /v1/past-requests":
		past, err := auditquery.PastRequests(ctx, c.client)
		return okCount(len(past.Requests)), err
	case "GET /v1/earlier/{id}":
		_, err := auditquery.Earlier(ctx, c.client, m.grant.Stem().Request())
		return "ok", err
	case "GET /v1/deliveries":
		_, err := c.client.Deliveries(ctx)
		return "ok", err
	case "GET /v1/peer/deliveries":
		_, err := c.peers.Deliveries(ctx, m.broker.deployment.Chain.Current().Brokers["b1"])
		return "ok", err
	}
	return m.callHostOrBrokerRoute(ctx, route, c)
}

// callHostOrBrokerRoute is the part of callRoute for the routes about hosts, brokers and the audit log.
func (m *accessTable) callHostOrBrokerRoute(ctx context.Context, route api.Route, c accessCaller) (string, error) {
	switch route.Pattern {
	case "GET /v1/hosts":
		all, err := c.client.Hosts(ctx)
		return okCount(len(all.Hosts)), err
	case "GET /v1/host-search":
		found, err := c.client.SearchHosts(ctx, api.HostSearch{})
		return okCount(len(found.Hosts)), err
	case "PUT /v1/mailboxes/{id}":
		return "ok", c.client.PutLetter(ctx, m.broker.newJoinCode(), []byte("letter"))
	case "GET /v1/mailboxes/{id}":
		_, err := c.client.ReadMailbox(ctx, m.broker.joinCodeWithLetter("letter"))
		return "ok", err
	case "POST /v1/mailboxes/{id}/reply":
		return "ok", c.client.Reply(ctx, m.broker.joinCodeWithLetter("letter"), []byte("reply"))
	case "GET /v1/asks/{code}":
		_, err := c.client.Ask(ctx, requestCode)
		return "ok", err
	case "GET /v1/standing":
		n := 0
		err := c.client.AllHostReports(ctx, func(api.HostReport) error { n++; return nil })
		return okCount(n), err
	case "GET /v1/watch":
		stream, err := c.client.Watch(ctx, nil)
		return countFrames(c, stream, err)
	case "POST /v1/host-watch":
		stream, err := c.client.WatchAsHost(ctx, nil, new(hoststate.Feed))
		return countFrames(c, stream, err)
	case "GET /v1/host-states":
		_, err := c.client.HostStates(ctx, "")
		return "ok", err
	case "GET /v1/peer/host-states":
		_, err := c.peers.HostStates(ctx, m.broker.deployment.Chain.Current().Brokers["b1"], nil)
		return "ok", err
	case "POST /v1/identity-use": // TestCloneOfRunningHostIsRefused tests this with an open stream
		_, err := c.client.ClaimIdentity(ctx)
		return "own-key", err
	case "POST /v1/key-pipe/{issuer}": // TestTunnelToIdentityProviderLimitsWhoUsesItHowMuchAndHowOften tests this with issuers
		_, err := c.client.KeyPipe(ctx, "corp")
		return "ok", err
	case "GET /v1/checkpoint":
		text, err := c.client.Record(ctx)(logtree.PathCheckpoint)
		if err == nil {
			_, err = logtree.Open(text, m.broker.deployment.Chain.Deployment(),
				m.broker.deployment.Chain.Current().LogKeys())
		}
		return "ok", err
	case "GET /v1/tile/{path...}":
		return m.tiles(ctx, c)
	case "GET /v1/archived":
		_, err := c.client.Archived(ctx)
		return "ok", err
	case "GET /v1/carryover": // this broker has not dropped any events
		_, err := c.client.Carryover(ctx)
		return "ok", err
	case "GET /v1/peer/carryover":
		_, err := c.peers.ArchiveSnapshot(ctx, m.broker.deployment.Chain.Current().Brokers["b1"])
		return "ok", err
	case "GET /v1/peer/tile/{path...}":
		_, err := c.peers.Tile(ctx, m.broker.deployment.Chain.Current().Brokers["b1"], "tile/0/000.p/1")
		return "ok", err
	case "GET /v1/peer/history":
		_, err := c.peers.History(ctx, m.broker.deployment.Chain.Current().Brokers["b1"], 0)
		return "ok", err
	case "GET /v1/cluster":
		all, err := c.client.Cluster(ctx)
		return okCount(len(all.Brokers)), err
	case "GET /v1/setup":
		own := m.broker.server.ownStatus()
		listed := policy.Broker{Address: m.broker.deployment.Chain.Current().Brokers["b1"].Address, Identity: own.Identity, CA: own.CA, Log: own.Log}
		_, err := api.MeetBroker(ctx, invite.Line{Address: listed.Address, Pin: invite.BrokerPin(own.Name, listed)})
		return "ok", err
	case "GET /healthz":
		return "ok", c.client.Health(ctx)
	case "GET /v1/peer/index":
		_, err := c.peers.Index(ctx, m.broker.deployment.Chain.Current().Brokers["b1"])
		return "ok", err
	case "GET /v1/peer/events":
		_, err := c.peers.Events(ctx, m.broker.deployment.Chain.Current().Brokers["b1"], 0)
		return "ok", err
	case "GET /v1/peer/sum":
		_, err := c.peers.Sum(ctx, m.broker.deployment.Chain.Current().Brokers["b1"], 1)
		return "ok", err
	case "GET /v1/peer/seed/{person}":
		_, err := c.peers.ResealedSeed(ctx, m.broker.deployment.Chain.Current().Brokers["b1"], "alice")
		return "ok", err
	case "GET /v1/peer/keys/{issuer}":
		return "ok", c.peers.FetchProviderKeys(ctx, m.broker.deployment.Chain.Current().Brokers["b1"], "corp", 1)
	case "GET /v1/peer/status":
		status, err := c.peers.Status(ctx, "b1", m.broker.deployment.Chain.Current().Brokers["b1"], 0)
		return string(status.Name), err
	default:
		return m.callRecordingRoute(ctx, route, c)
	}
}

// tiles returns "ok:tree" if the caller may read only the Merkle tree, and "ok:entries" if it may read the events too.
func (m *accessTable) tiles(ctx context.Context, c accessCaller) (string, error) {
	source := c.client.Record(ctx)
	if _, err := source("tile/0/000.p/1"); err != nil {
		return "", err
	}
	switch _, err := source("tile/entries/000.p/1"); broker.KindOf(err) {
	case "":
		return "ok:entries", err
	case broker.Denied:
		return "ok:tree", nil
	default:
		return "", err
	}
}

func okCount(n int) string { return fmt.Sprintf("ok:%d", n) }

// file submits a message that suits the caller: a request for a role that needs no approval from a user, or a report
// from a host.
func (m *accessTable) file(ctx context.Context, c accessCaller) (string, error) {
	var p statement.Proof
	switch {
	case c.host != "":
		p = m.broker.refusalReport(c.host, c.key)
	case c.person != "":
		var err error
		p, err = statement.Sign(statement.Request{Head: m.broker.deployment.Head(statement.KindRequest, c.person),
			Role:  "web-deploy",
			Hosts: []statement.HostName{"web1"}, Duration: 60, Reason: "matrix", Expires: brokertest.Now() + 600},
			c.signer)
		m.broker.must(err)
	default:
		p = statement.Proof{Payload: []byte("{}"), Signatures: [][]byte{[]byte("none")}}
	}
	_, err := c.client.Submit(ctx, p)
	return "ok", err
}

// countFrames counts a stream's frames up to the first heartbeat: policies and grant proofs for a host, and events for
// a user.
func countFrames(c accessCaller, stream *api.Stream, err error) (string, error) {
	if err != nil {
		return "", err
	}
	defer stream.Close()
	policies := 0
	dossiers := 0
	events := 0
	for {
		frame, err := stream.Next()
		switch {
		case err != nil:
			return "", err
		case frame.Policy != nil:
			policies++
		case frame.Dossier != nil:
			dossiers++
		case frame.Event != nil:
			events++
		case frame.Removal != nil:
			return fmt.Sprintf("bye:%dp%dd", policies, dossiers), nil
		case frame.Beat != 0 && c.host != "":
			return fmt.Sprintf("ok:%dp%dd", policies, dossiers), nil
		case frame.Beat != 0:
			return fmt.Sprintf("ok:%de", events), nil
		}
	}
}

// TestEveryRouteHasAHandler also checks that every handler has a route, and what the table must say of each.
func TestEveryRouteHasAHandler(t *testing.T) {
	s := New(Config{})
	bound := s.handlers()
	for _, pattern := range slices.Concat(passkeyRoutes, blockerRoutes) {
		if bound[pattern] == nil {
			t.Errorf("%s is allowed to passkeys or blockers, but is not a route", pattern)
		}
	}
	for _, route := range api.Routes() {
		if bound[route.Pattern] == nil {
			t.Errorf("%s %s has no handler", route.Method(), route.Path())
		}
		if route.Who == api.Nobody {
			t.Errorf("%s %s says nobody may call it", route.Method(), route.Path())
		}
		if !strings.HasPrefix(route.Path(), "/v1/") && route.Path() != "/healthz" {
			t.Errorf("%s is outside /v1/", route.Path())
		}
		if (route.MaxBody > 0) != (route.Pattern == "POST /v1/statements" || route.Pattern == "POST /v1/host-watch" ||
			route.Pattern == "POST /v1/pieces" || route.Pattern == "POST /v1/peer/pieces" ||
			route.Pattern == "PUT /v1/mailboxes/{id}" || route.Pattern == "POST /v1/mailboxes/{id}/reply") {
			t.Errorf("%s %s takes %d bytes", route.Method(), route.Path(), route.MaxBody)
		}
		delete(bound, route.Pattern)
	}
	for name := range bound {
		t.Errorf("handler %s has no route", name)
	}
}
