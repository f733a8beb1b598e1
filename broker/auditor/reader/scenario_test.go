package reader

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"slices"
	"testing"
	"time"

	"filippo.io/age"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/pam/pool/tokenfile"
)

// scenario is a random history in which nothing goes wrong. The brokers' state machine writes its events, so it can be
// replayed.
type scenario struct {
	*signedHistory
	decided  decidedLog
	identity age.Identity // decrypts the recordings
	poolHost brokertest.TokenFile
	chunks   chunkStore
	accesses []*access
	signed   map[string]statement.Report // every report that a host really signed, by nonce
	listed   []statement.HostName        // the hosts that have not been dropped
	oldHost  statement.HostName          // its release signs no hoststate.Tally; may be empty
	ended    statement.Time              // every host has reported after this
}

// access is a grant or break-glass session as it really happened.
type access struct {
	broker.Grant // for a break-glass session, only From is set
	id           string
	hosts        []statement.HostName // the hosts on which it was valid
	state        string
	endedBy      statement.Person
	reviewedBy   statement.Person
	commands     []string
	output       []string                      // of each recording
	firstUse     map[statement.HostName]uint64 // the number of each host's first report of a session
}

// chunkStore holds the chunks of the recordings that a broker stores.
type chunkStore map[api.Recording][]recording.Piece

// decidedLog is a log that the state machine writes.
type decidedLog struct {
	state  *fsm.State
	events []event.Event
}

func (l *decidedLog) decide(c fsm.Command) error {
	decided, err := fsm.Decide(l.state, c.WithRulesOf(l.state))
	for _, e := range decided.Events {
		fsm.Evolve(l.state, e)
	}
	l.events = append(l.events, decided.Events...)
	return err
}

func (l *decidedLog) file(p statement.Proof, at statement.Time) error {
	c, err := fsm.CommandFor(p, at)
	if err != nil {
		return err
	}
	if c.Kind == fsm.EnrolHost {
		c.Checks.Source = brokertest.PoolAddress
	}
	return l.decide(c)
}

const poolHost = "app-1"

func newScenario(t *testing.T, seed uint64) *scenario {
	identity := must(signtest.NewAgeIdentity())
	poolKey := brokertest.Key(t)
	s := &scenario{decided: decidedLog{state: fsm.NewState()}, identity: identity, chunks: chunkStore{}, signed: map[string]statement.Report{}}
	s.signedHistory = newEmptyHistory(t, seed, func(doc *policy.Document) {
		doc.Recordings = &policy.Recordings{Recipients: []policy.Recipient{policy.Recipient(identity.Recipient().String())}, Keep: 30 * statement.Day}
		doc.Pools = map[statement.PoolName]policy.Pool{"app": {Names: "app-*", Labels: map[string]string{"tier": "db"},
			Networks: []string{"127.0.0.0/8"}, Most: 10, Silence: policy.DefaultSilence, Keys: []statement.Key{publicOf(poolKey)}}}
		recorded := doc.Roles["db-admin"]
		emergency := doc.Roles["db-admin"]
		recorded.Record = policy.RecordOn
		emergency.Emergency = true
		emergency.PlainKey = true
		doc.Roles["db-admin"] = recorded
		doc.Roles["db-emergency"] = emergency
		doc.Breakglass = (&brokertest.Deployment{T: t, Keys: map[statement.Person]ssh.Signer{}}).Custodians(hour)
	})
	s.accept(s.Chain.Proofs()[0])
	s.hosts = []statement.HostName{poolHost, "db1", "db2"}
	for _, name := range s.hosts[1:] {
		s.hostKeys[name] = brokertest.Key(t)
		s.accept(s.Enrolment(name, "db", s.hostKeys[name]))
	}
	token := must(tokenfile.Request{Chain: s.Chain, Pool: "app", Address: brokertest.PoolAddress, Now: s.Now, Life: hour, Random: rand.Reader}.
		ByKey(poolHost, poolKey))
	s.poolHost = brokertest.TokenFile{Chain: token.Chain, Token: token.Token, Secret: ed25519.NewKeyFromSeed(token.Secret)}
	s.hostKeys[poolHost] = brokertest.Key(t)
	s.joinPool()
	if seed%2 == 0 {
		s.oldHost = "db2"
	}
	for _, host := range s.hosts {
		if host == s.oldHost {
			s.report(host, releasedReadinessReport())
		} else {
			s.report(host, readinessReport(""))
		}
	}
	s.began = s.Now + 600
	s.Now += hour
	s.addAccesses()
	s.ended = s.Now + 600
	s.Now += hour
	s.reportFromAllHosts()
	s.Events = s.decided.events
	return s
}

// addAccesses adds one example of each kind of access. They come in three rounds, and those in one round overlap.
func (s *scenario) addAccesses() {
	episodes := []func(){
		func() { s.use(s.grant("db-admin", nil)) },
		func() { s.grant("db-admin", s.someHosts()) },
		func() { s.endEarly(s.use(s.grant("db-admin", s.someHosts())), statement.Return) },
		func() { s.endEarly(s.use(s.grant("db-admin", s.someHosts()[:s.random.IntN(2)])), statement.Revoke) },
		s.extension, s.emergency, s.denial, s.breakGlass,
	}
	s.random.Shuffle(len(episodes)-1, func(i, j int) { episodes[i+1], episodes[j+1] = episodes[j+1], episodes[i+1] })
	for round, some := range slices.Collect(slices.Chunk(episodes, 3)) {
		for _, episode := range some {
			s.Now += 10
			episode()
		}
		s.expire()
		switch round {
		case 0:
			s.leavePool()
			s.revisePolicy()
		case 1:
			s.joinPool()
		}
		s.Now += hour / 2
	}
}

func (s *scenario) accept(p statement.Proof) {
	s.T.Helper()
	if err := s.decided.file(p, s.Now); err != nil {
		s.T.Fatalf("the state machine refused %s: %v", p.Payload, err)
	}
}

func (s *scenario) head(kind statement.Kind, person statement.Person) statement.Head {
	head := s.Head(kind, person)
	s.moveToNow(&head)
	return head
}

func (s *scenario) report(host statement.HostName, r statement.Report) statement.Proof {
	p := s.signReport(host, 0, r)
	s.accept(p)
	r = summary.Body[statement.Report](p)
	s.signed[r.Nonce] = r
	return p
}

func (s *scenario) reportFromAllHosts() {
	for _, host := range s.listed {
		s.report(host, statement.Report{What: statement.HostPrivileges, Service: "pim-hostd"})
	}
}

func (s *scenario) joinPool() {
	s.Now += 600
	enrolment, signers := s.DraftEnrolment(s.poolHost, poolHost, s.hostKeys[poolHost])
	s.moveToNow(&enrolment.Head)
	s.accept(must(statement.Sign(enrolment, signers...)))
	s.listed = s.hosts
}

func (s *scenario) leavePool() {
	s.Now += 600
	must(0, s.decided.decide(fsm.DropSilent([]event.PoolHost{{Host: poolHost, Identity: s.identityOf(poolHost)}}, s.Now)))
	s.listed = s.hosts[1:]
}

// revisePolicy gives db-admin another account.
func (s *scenario) revisePolicy() {
	revision := s.SignPolicy(s.NextPolicy(func(doc *policy.Document) {
		role := doc.Roles["db-admin"]
		role.Accounts = []statement.Account{"postgres", "replica"}
		doc.Roles["db-admin"] = role
	}), "dave")
	s.accept(revision)
	s.AdoptPolicy(revision)
}

func (s *scenario) someHosts() []statement.HostName {
	return [][]statement.HostName{{"db1"}, {"db2"}, {"db1", "db2"}}[s.random.IntN(3)]
}

// request files a request for one hour. Without hosts, it is for the label tier=db.
func (s *scenario) request(role statement.RoleName, hosts []statement.HostName, extended *access) statement.Proof {
	r := statement.Request{Head: s.head(statement.KindRequest, pick(s, statement.Person("alice"), "erin")), Role: role, Hosts: hosts,
		Duration: hour, Reason: "planned work", Expires: s.Now + hour, Keys: []statement.Key{publicOf(brokertest.Key(s.T))}}
	if len(hosts) == 0 {
		r.Hosts = nil
		r.Labels = map[string]string{"tier": "db"}
	}
	if extended != nil {
		r.Person = extended.Person
		r.Extends = extended.id
		r.At = extended.Until
	}
	request := s.Sign(r, r.Person)
	s.accept(request)
	return request
}

func (s *scenario) decide(request statement.Proof, v statement.Verdict) {
	s.Now += 5
	by := pick(s, statement.Person("bob"), "carol")
	s.accept(s.Sign(statement.Decision{Head: s.head(statement.KindDecision, by), Request: request.Hash(), Verdict: v, Reason: "as agreed"}, by))
}

func (s *scenario) grant(role statement.RoleName, hosts []statement.HostName) *access {
	return s.approve(s.request(role, hosts, nil))
}

func (s *scenario) approve(request statement.Proof) *access {
	id := broker.StemOf(request.Hash()).Request()
	r, _ := s.decided.state.Request(id)
	if r.Grant == nil {
		s.decide(request, statement.Approve)
		r, _ = s.decided.state.Request(id)
	}
	a := &access{Grant: *r.Grant, id: string(r.Grant.ID), hosts: r.Grant.Hosts, firstUse: map[statement.HostName]uint64{}}
	if len(a.hosts) == 0 {
		a.hosts = s.listed
	}
	s.accesses = append(s.accesses, a)
	return a
}

// use adds a login or a sudo run on each of a grant's hosts.
func (s *scenario) use(a *access) *access {
	for _, host := range a.hosts {
		a.firstUse[host] = s.sequence[host] + 1
		r := statement.Report{What: statement.SessionOpened, Grant: a.id, Session: fmt.Sprint("s-", a.firstUse[host]),
			Service: pick(s, "sshd", "sudo", "sudo"), Account: "postgres"}
		s.report(host, r)
		if r.Service == "sudo" {
			ran := r
			ran.What = statement.CommandRan
			ran.Command = fmt.Sprint("/bin/task ", s.random.Uint32())
			a.commands = append(a.commands, ran.Command)
			s.report(host, ran)
		}
		if a.Record != policy.RecordNone {
			s.record(a, host, r)
		}
		r.What = statement.SessionClosed
		s.report(host, r)
	}
	return a
}

// record stores a session's recording in two chunks, and reports its hash.
func (s *scenario) record(a *access, host statement.HostName, r statement.Report) {
	h := s.Header(host, a.ID)
	output := ""
	h.Session = r.Session
	h.Service = r.Service
	h.Account = r.Account
	h.Began = s.Now
	h.Until = s.Now
	for h.Number = 1; h.Number <= 2; h.Number++ {
		printed := recording.Event{Kind: recording.KindOutput, At: time.Millisecond, Data: fmt.Append(nil, s.random.Uint32())}
		h.Last = h.Number == 2
		output = output + string(printed.Data)
		piece := must(recording.Seal(h, printed.Append(nil), s.Chain.Current().Recordings.Recipients, s.hostKeys[host]))
		s.chunks[api.RecordingOf(h)] = append(s.chunks[api.RecordingOf(h)], piece)
		h.Previous = piece.Proof.Hash()
	}
	a.output = append(a.output, output)
	r.What = statement.SessionRecorded
	r.Anchor = &statement.Anchor{ID: h.Recording, Pieces: 2, Newest: h.Previous, Last: true}
	s.report(host, r)
}

// endEarly returns or revokes a grant. Before that, mallory tries to end it and is refused.
func (s *scenario) endEarly(a *access, how statement.How) {
	end := func(by statement.Person) statement.Proof {
		return s.Sign(statement.End{Head: s.head(statement.KindEnd, by), Grant: a.id, How: how, Reason: "no longer needed"}, by)
	}
	if s.decided.file(end("mallory"), s.Now) == nil {
		s.T.Fatal("mallory can end the grant of another user")
	}
	state := broker.PhaseReturned
	by := a.Person
	if how == statement.Revoke {
		state = broker.PhaseRevoked
		by = pick(s, statement.Person("dave"), "bob")
	}
	s.Now += 20
	s.accept(end(by))
	s.close(a, state, by)
}

func (s *scenario) close(a *access, state broker.Phase, by statement.Person) {
	a.state = string(state)
	a.endedBy = by
	for _, host := range a.hosts {
		s.report(host, statement.Report{What: statement.GrantEnded, Grant: a.id, Service: "pim-hostd"})
	}
}

// extension adds two grants with extensions. The second is revoked, which ends its extension too.
func (s *scenario) extension() {
	for _, isRevoked := range []bool{false, true} {
		a := s.use(s.grant("db-admin", s.someHosts()[:1]))
		next := s.approve(s.request(a.Role, a.Hosts, a))
		if isRevoked {
			s.endEarly(a, statement.Revoke)
			s.close(next, broker.PhaseRevoked, a.endedBy)
		}
	}
}

func (s *scenario) emergency() {
	a := s.use(s.grant("db-emergency", s.someHosts()))
	s.review(a, statement.Review{Grant: a.id})
}

func (s *scenario) denial() { s.decide(s.request("db-admin", s.someHosts(), nil), statement.Deny) }

func (s *scenario) breakGlass() {
	host := cmp.Or(s.oldHost, s.someHosts()[0])
	r := statement.Report{What: statement.HostEntered, Session: fmt.Sprint("e-", s.sequence[host]), Service: "sshd", Account: policy.BreakglassAccount}
	a := &access{Grant: broker.Grant{From: s.Now}, id: r.Session + "@" + string(host), hosts: []statement.HostName{host}, state: "left",
		firstUse: map[statement.HostName]uint64{host: s.sequence[host] + 1}}
	s.accesses = append(s.accesses, a)
	entered := r
	for _, name := range []policy.CustodianName{"c1", "c2"} {
		entered.Items = append(entered.Items, fmt.Sprint(statement.ItemCustodian, name, ": ", s.Policy.Breakglass.Custodians[name].Fingerprint()))
	}
	report := s.report(host, entered)
	s.record(a, host, statement.Report{Session: r.Session, Service: "sudo", Account: "root"})
	r.What = statement.HostLeft
	r.Items = []string{fmt.Sprint(statement.ItemRecording, "/var/log/pim-ssh/1: ", report.Hash())}
	s.report(host, r)
	s.review(a, statement.Review{Entry: report.Hash()})
}

func (s *scenario) review(a *access, r statement.Review) {
	r.Head = s.head(statement.KindReview, "mallory")
	r.Reason = "nothing to see"
	if s.decided.file(s.Sign(r, "mallory"), s.Now) == nil {
		s.T.Fatal("mallory can review")
	}
	a.reviewedBy = "frank"
	r.Head = s.head(statement.KindReview, a.reviewedBy)
	r.Reason = "it was needed"
	s.accept(s.Sign(r, a.reviewedBy))
}

// expire lets the open grants expire.
func (s *scenario) expire() {
	open := slices.DeleteFunc(slices.Clone(s.accesses), func(a *access) bool { return a.state != "" })
	slices.SortStableFunc(open, func(a, b *access) int { return cmp.Compare(a.Until, b.Until) })
	for _, a := range open {
		s.Now = max(s.Now, a.Until)
		must(0, s.decided.decide(fsm.TickAt(s.Now, nil)))
		s.close(a, broker.PhaseLapsed, "")
	}
}

// access returns the grant or session with the given ID, or nil if there is none.
func (s *scenario) access(id string) *access {
	for _, a := range s.accesses {
		if a.id == id {
			return a
		}
	}
	return nil
}

func pick[T any](s *scenario, from ...T) T { return from[s.random.IntN(len(from))] }

// newScriptedScenario returns a scenario with the host db1, whose events the test adds itself.
func newScriptedScenario(t *testing.T) *scenario {
	return &scenario{signedHistory: newSignedHistory(t, 1, 1), decided: decidedLog{state: fsm.NewState()}, accesses: []*access{{}}}
}

// auditorOf returns an auditor to whom all brokers serve the scenario's events.
func auditorOf(t *testing.T, s *scenario) *auditor {
	a := newAuditor(t, s)
	a.serveFrom(s.newLie(), 0, 1, 2)
	return a
}
