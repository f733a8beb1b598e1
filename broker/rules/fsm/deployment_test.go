package fsm

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/statement/signtest"
)

// startTime is when every deployment's policy is signed: 2026-11-23T08:00:00Z.
const startTime statement.Time = 1795420800

// tester is what *testing.T, *testing.B and *rapid.T have in common.
type tester interface {
	Helper()
	Fatalf(format string, args ...any)
}

// deployment drives the state machine in a test. It signs messages, keeps a clock, and collects all commands and events.
type deployment struct {
	t           tester
	state       *State
	chain       policy.Chain
	now         statement.Time
	nonces      uint64
	events      []event.Event
	commands    []Command
	rules       int  // the rules version at the start; 0 means the newest
	skipDigests bool // do not check that Decide changes nothing, because digests take time
}

// key returns a key that is derived from the name, and is the same on every call.
func key(name string) signtest.Key {
	if k, made := keys.Load(name); made {
		return k.(signtest.Key)
	}
	k := signtest.Ed25519(name)
	keys.Store(name, k)
	return k
}

var keys sync.Map // caches the signtest.Key of each name

func publicKeyOf(name string) statement.Key { return signtest.Public(key(name)) }

// labPolicy returns brokertest's policy with second keys for alice and bob, and a role for each offline mode. The
// frozen logs in testdata begin with it.
func labPolicy() policy.Document {
	doc := brokertest.Policy(startTime, publicKeyOf)
	for _, name := range []statement.Person{"alice", "bob"} {
		person := doc.People[name]
		person.Keys = append(person.Keys, publicKeyOf(string(name)+" 2"))
		doc.People[name] = person
	}
	changeRole("db-admin", func(r *policy.Role) { r.Offline = policy.Offline{Mode: policy.OfflineGrace, Grace: 900} })(&doc)
	changeRole("root", func(r *policy.Role) {
		r.Default = 1800
		r.Pending = 3600
		r.Offline.Mode = policy.OfflineStrict
	})(&doc)
	changeRole("web-deploy", func(r *policy.Role) { r.Pending = 3600 })(&doc)
	return doc
}

// signPolicy encodes a policy and signs it with the named keys.
func signPolicy(t tester, doc policy.Document, people ...string) statement.Proof {
	t.Helper()
	payload, err := policy.Draft(doc)
	if err != nil {
		t.Fatalf("draft policy: %v", err)
	}
	var signers []ssh.Signer
	for _, person := range people {
		signers = append(signers, key(person))
	}
	p, err := statement.SignPayload(statement.KindPolicy, payload, signers...)
	if err != nil {
		t.Fatalf("sign policy: %v", err)
	}
	return p
}

// newDeployment adopts the first policy and enrols db1, db2 and web1.
func newDeployment(t tester) *deployment {
	t.Helper()
	return newDeploymentUnder(t, event.Rules)
}

// newDeploymentUnder is like newDeployment, but the deployment begins under the given rules version.
func newDeploymentUnder(t tester, rules int) *deployment {
	t.Helper()
	dep := &deployment{t: t, state: NewState(), now: startTime, rules: rules}
	dep.accept(signPolicy(t, labPolicy(), "dave"))
	dep.accept(dep.signEnrolment("db1", "db"))
	dep.accept(dep.signEnrolment("db2", "db"))
	dep.accept(dep.signEnrolment("web1", "web"))
	return dep
}

// fromSnapshot returns the state that a broker reads from a snapshot.
func (dep *deployment) fromSnapshot() *State {
	dep.t.Helper()
	data, err := EncodeState(dep.state)
	if err != nil {
		dep.t.Fatalf("%v", err)
	}
	restored, err := DecodeState(data)
	if err != nil {
		dep.t.Fatalf("%v", err)
	}
	return restored
}

// head returns the head of a new message, with a fresh nonce and the current time.
func (dep *deployment) head(kind statement.Kind, person statement.Person) statement.Head {
	dep.nonces++
	return statement.Head{
		V: statement.Version, Kind: kind, Deployment: dep.chain.Deployment(), Policy: dep.chain.Ref(), Person: person,
		Nonce: fmt.Sprintf("%032x", dep.nonces), Created: dep.now, NotAfter: dep.now.Add(300),
	}
}

func (dep *deployment) sign(b statement.Body, signers ...ssh.Signer) statement.Proof {
	dep.t.Helper()
	p, err := statement.Sign(b, signers...)
	if err != nil {
		dep.t.Fatalf("sign: %v", err)
	}
	return p
}

// draftRequest returns an unsigned request for 30 minutes of access. The hosts must be sorted.
func (dep *deployment) draftRequest(person statement.Person, role statement.RoleName,
	hosts ...statement.HostName) statement.Request {
	return statement.Request{
		Head: dep.head(statement.KindRequest, person), Role: role, Hosts: hosts, Duration: 1800,
		Reason:  "INC-42 replica lag",
		Expires: dep.now.Add(3600), Keys: []statement.Key{publicKeyOf(string(person) + " laptop")},
	}
}

func (dep *deployment) signRequest(person statement.Person, role statement.RoleName,
	hosts ...statement.HostName) statement.Proof {
	dep.t.Helper()
	return dep.sign(dep.draftRequest(person, role, hosts...), key(string(person)))
}

func (dep *deployment) draftDecision(person statement.Person, verdict statement.Verdict,
	request statement.Proof) statement.Decision {
	return statement.Decision{Head: dep.head(statement.KindDecision, person), Request: request.Hash(), Verdict: verdict}
}

func (dep *deployment) signApproval(person statement.Person, request statement.Proof) statement.Proof {
	dep.t.Helper()
	return dep.sign(dep.draftDecision(person, statement.Approve, request), key(string(person)))
}

func (dep *deployment) signDenial(person statement.Person, request statement.Proof) statement.Proof {
	dep.t.Helper()
	return dep.sign(dep.draftDecision(person, statement.Deny, request), key(string(person)))
}

func (dep *deployment) signEnd(person statement.Person, how statement.How, request statement.Proof) statement.Proof {
	dep.t.Helper()
	e := statement.End{Head: dep.head(statement.KindEnd, person), How: how}
	stem := broker.StemOf(request.Hash())
	if how == statement.Withdraw {
		e.Request = string(stem.Request())
	} else {
		e.Grant = string(stem.Grant())
	}
	return dep.sign(e, key(string(person)))
}

func (dep *deployment) signCertificate(person statement.Person, request statement.Proof,
	laptop string) statement.Proof {
	dep.t.Helper()
	c := statement.Certificate{
		Head: dep.head(statement.KindCertificate, person), Grant: string(broker.StemOf(request.Hash()).Grant()),
		Key: publicKeyOf(laptop),
	}
	return dep.sign(c, key(string(person)))
}

func (dep *deployment) signToken(name statement.HostName, tier, operator string) statement.Proof {
	dep.t.Helper()
	return dep.sign(statement.HostToken{
		Head: dep.head(statement.KindHostToken, statement.Person(operator)), Name: name,
		Labels:    map[string]string{"tier": tier},
		Addresses: []string{string(name)}, Key: publicKeyOf(string(name) + " token"), Expires: dep.now.Add(300),
	}, key(operator))
}

func (dep *deployment) signEnrolmentWith(name statement.HostName, machine string,
	token statement.Proof) statement.Proof {
	dep.t.Helper()
	h := dep.head(statement.KindEnrolment, "")
	h.Host = name
	return dep.sign(statement.Enrolment{
		Head: h, Token: token, MachineID: statement.HashOf([]byte(machine)),
		Identity: publicKeyOf(machine + " identity"),
		HostKeys: []statement.Key{publicKeyOf(machine + " host key")},
	}, key(string(name)+" token"), key(machine+" identity"))
}

func (dep *deployment) signEnrolment(name statement.HostName, tier string) statement.Proof {
	dep.t.Helper()
	if dep.chain.Ref().Revision == 0 {
		dep.chain = dep.state.Chain()
	}
	return dep.signEnrolmentWith(name, string(name), dep.signToken(name, tier, "dave"))
}

func (dep *deployment) signRefusalReport(name statement.HostName, sequence uint64) statement.Proof {
	dep.t.Helper()
	h := dep.head(statement.KindReport, "")
	h.Host = name
	return dep.sign(statement.Report{
		Head: h, Sequence: sequence, What: statement.SessionRefused, Service: "sudo", Account: "alice", At: dep.now,
		Why: "no grant",
	}, key(string(name)+" identity"))
}

// signReport signs a host's report with its next sequence number.
func (dep *deployment) signReport(name statement.HostName, r statement.Report) statement.Proof {
	dep.t.Helper()
	r.Head = dep.head(statement.KindReport, "")
	host, _ := dep.state.Host(name)
	r.Host = name
	r.Sequence = host.Sequence + 1
	r.At = dep.now
	return dep.sign(r, key(string(name)+" identity"))
}

// signRevision applies change to the current policy, and has dave sign it as the next revision.
func (dep *deployment) signRevision(change func(*policy.Document)) statement.Proof {
	dep.t.Helper()
	return signPolicy(dep.t, dep.draftRevision(change), "dave")
}

func (dep *deployment) draftRevision(change func(*policy.Document)) policy.Document {
	doc := *dep.state.Chain().Current()
	doc.Roles = maps.Clone(doc.Roles)
	doc.Groups = maps.Clone(doc.Groups)
	doc.People = maps.Clone(doc.People)
	change(&doc)
	return dep.state.Chain().Next(doc, startTime.Add(90*statement.Day))
}

// changeRole returns a policy edit that changes one role.
func changeRole(name statement.RoleName, change func(*policy.Role)) func(*policy.Document) {
	return func(doc *policy.Document) {
		role := doc.Roles[name]
		change(&role)
		doc.Roles[name] = role
	}
}

// command returns the command with which the leader would propose a signed message now.
func (dep *deployment) command(p statement.Proof) Command {
	dep.t.Helper()
	c, err := CommandFor(p, dep.now)
	if err != nil {
		dep.t.Fatalf("command: %v", err)
	}
	c = c.WithRulesOf(dep.state)
	if dep.state.Index() == 0 && dep.rules != 0 {
		c.Rules = dep.rules
	}
	return c
}

// tickCommand returns the Tick that the leader proposes.
func (dep *deployment) tickCommand(at statement.Time, state *StateAt) Command {
	return TickAt(at, state).WithRulesOf(dep.state)
}

// apply decides a command and applies its events. It also checks that Decide changes nothing.
func (dep *deployment) apply(c Command) (Decided, error) {
	dep.t.Helper()
	d, err := dep.decideOnly(c)
	if !dep.skipDigests && len(d.Events) > 0 && len(dep.commands) < 12 {
		defer dep.watchFrozen()()
	}
	for _, e := range d.Events {
		Evolve(dep.state, e)
	}
	dep.events = append(dep.events, d.Events...)
	dep.commands = append(dep.commands, c)
	dep.chain = dep.state.Chain()
	return d, err
}

// watchFrozen freezes the state and starts a deferred digest. The returned function checks that events applied in
// between have changed neither.
func (dep *deployment) watchFrozen() func() {
	digest := dep.state.Digest()
	later := dep.state.DigestLater()
	frozen := dep.state.Freeze()
	before := crc32.NewIEEE()
	after := crc32.NewIEEE()
	frozen.form.Policy = nil // large, and immutable
	err := frozen.Encode(before)
	return func() {
		if err != nil || frozen.Encode(after) != nil || after.Sum32() != before.Sum32() || later() != digest {
			dep.t.Fatalf("an event changed a frozen state or its digest: %v", err)
		}
	}
}

func (dep *deployment) decideOnly(c Command) (Decided, error) {
	dep.t.Helper()
	if dep.skipDigests {
		return Decide(dep.state, c)
	}
	before := dep.state.Digest()
	d, err := Decide(dep.state, c)
	if dep.state.Digest() != before {
		dep.t.Fatalf("Decide(%s) changed the state", c.Kind)
	}
	return d, err
}

func (dep *deployment) file(p statement.Proof, with ...func(*Command)) (Decided, error) {
	dep.t.Helper()
	c := dep.command(p)
	for _, change := range with {
		change(&c)
	}
	dep.nameSeeds(&c)
	return dep.apply(c)
}

// nameSeeds adds the hash of a TOTP seed to each code check in a command, as the leader does. It uses the user's stored
// seed, or the new seed if the message enrols one.
func (dep *deployment) nameSeeds(c *Command) {
	if c.Rules < 4 {
		return
	}
	var body statement.Factor
	named := func(code *broker.CodeCheck, sealed []byte) *broker.CodeCheck {
		if code == nil || code.Seed != (statement.Hash{}) {
			return code
		}
		seeded := *code
		seeded.Seed = statement.HashOf(sealed)
		return &seeded
	}
	o, err := statement.Open(c.Proof)
	if err != nil {
		return
	}
	sealed, _ := dep.state.SealedSeed(o.Body.Header().Person)
	c.Checks.Old = named(c.Checks.Old, sealed)
	if o.Body.Header().Kind == statement.KindFactor {
		body = o.Body.(statement.Factor)
		sealed = body.Sealed
	}
	c.Checks.Code = named(c.Checks.Code, sealed)
}

// rightCodeOf returns the leader's finding that a TOTP code was correct for the given seed and time step.
func rightCodeOf(sealed string, step uint64) broker.ProposerChecks {
	return broker.ProposerChecks{Code: &broker.CodeCheck{Right: true, Step: step,
		Seed: statement.HashOf([]byte(sealed))}}
}

// withChecks returns an option that sets the results of the leader's checks in a command.
func withChecks(j broker.ProposerChecks) func(*Command) { return func(c *Command) { c.Checks = j } }

// accept files a message, and fails the test if it is refused.
func (dep *deployment) accept(p statement.Proof, with ...func(*Command)) Outcome {
	dep.t.Helper()
	d, err := dep.file(p, with...)
	if err != nil {
		dep.t.Fatalf("refused: %v", err)
	}
	return d.Outcome
}

// refuse files a message, checks that it is refused with this kind of error, and returns the error.
func (dep *deployment) refuse(kind broker.Kind, p statement.Proof, with ...func(*Command)) *broker.Error {
	dep.t.Helper()
	_, err := dep.file(p, with...)
	refusal, ok := err.(*broker.Error)
	if !ok || refusal.Kind != kind {
		dep.t.Fatalf("got %v (%s), want a refusal: %s", err, broker.KindOf(err), kind)
	}
	return refusal
}

func (dep *deployment) tick() Decided {
	dep.t.Helper()
	d, err := dep.apply(dep.tickCommand(dep.now, &StateAt{Index: dep.state.Index(), Digest: dep.state.Digest()}))
	if err != nil {
		dep.t.Fatalf("tick: %v", err)
	}
	return d
}

// openGrant requests db-admin on db1 as alice and has bob approve.
func (dep *deployment) openGrant() statement.Proof {
	dep.t.Helper()
	p := dep.signRequest("alice", "db-admin", "db1")
	dep.accept(p)
	dep.accept(dep.signApproval("bob", p))
	return p
}

func (dep *deployment) requestOf(p statement.Proof) Request {
	dep.t.Helper()
	r, ok := dep.state.Request(broker.StemOf(p.Hash()).Request())
	if !ok {
		dep.t.Fatalf("no request %s", broker.StemOf(p.Hash()).Request())
	}
	return r
}

func kinds(events []event.Event) []broker.EventKind {
	var names []broker.EventKind
	for _, e := range events {
		names = append(names, e.Head().Kind)
	}
	return names
}

func wantKinds(t tester, events []event.Event, want ...broker.EventKind) {
	t.Helper()
	if got := kinds(events); !slices.Equal(got, want) {
		t.Fatalf("events %v, want %v", got, want)
	}
}

func TestApprovedRequestOpensGrantThatLaterExpires(t *testing.T) {
	dep := newDeployment(t)
	p := dep.signRequest("alice", "db-admin", "db1")
	dep.accept(p)
	if needs := dep.state.Needs(dep.requestOf(p).ID, dep.now); len(needs) != 1 ||
		needs[0].String() != "1 of bob, carol, gwen" {
		t.Fatalf("needs %v", needs)
	}
	if inbox := dep.state.Inbox(Signer{Person: "bob"}, dep.now); len(inbox) != 1 {
		t.Fatalf("bob's inbox holds %d", len(inbox))
	}
	dep.now += 30
	d, err := dep.file(dep.signApproval("bob", p))
	if err != nil {
		t.Fatal(err)
	}
	wantKinds(t, d.Events, "DecisionFiled", "RequestApproved", "GrantOpened", "CertificateIssued")
	r := dep.requestOf(p)
	if r.Grant.From != dep.now || r.Grant.Until != dep.now.Add(1800) || r.Issued[0].Serial != d.Events[3].Head().Index {
		t.Fatalf("grant %+v, issued %v", r.Grant, r.Issued)
	}
	if d.Outcome != (Outcome{Index: d.Events[0].Head().Index, Request: r.ID, Grant: r.Grant.ID}) {
		t.Fatalf("outcome %+v", d.Outcome)
	}
	db1 := broker.Host{Name: "db1", Labels: map[string]string{"tier": "db"}}
	if _, err := checkOnHost(dep.chain, r.Dossier, db1, dep.now.Add(1799)); err != nil {
		t.Fatal(err)
	}
	if _, err := checkOnHost(dep.chain, r.Dossier, db1, dep.now.Add(1800)); broker.KindOf(err) != broker.Expired {
		t.Fatalf("after the window: %v", err)
	}
	dep.now += 1800
	wantKinds(t, dep.tick().Events, "GrantLapsed")
	wantKinds(t, dep.tick().Events)
}
