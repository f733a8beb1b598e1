package fsm

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"
	"pgregory.net/rapid"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/oracle"
	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// TestMain keeps the random walks short, with one fixed seed, so that they fail every time or never. Flags override that.
// In `make soak` they draw a seed, and print it when they fail.
func TestMain(m *testing.M) {
	if !soak.On {
		for name, value := range map[string]string{"rapid.seed": "1", "rapid.checks": "20", "rapid.steps": "15"} {
			if err := flag.Set(name, value); err != nil {
				panic(err)
			}
		}
	}
	os.Exit(m.Run())
}

// randomWalk gives the state machine and the oracle the same random steps. Users request, decide and end grants, ask
// for certificates, and forge or repeat messages. Stewards change the policy, and clocks run and jump.
type randomWalk struct {
	*deployment
	rt             *rapid.T
	model          *model
	number         int
	requests       []int // numbers of the filed requests, refused ones too
	proofs         map[int]statement.Proof
	sent           []sent
	last           Decided // of the latest step
	timeBefore     statement.Time
	granted        map[broker.GrantID]broker.Grant // as first opened
	repeated       bool                            // the latest step repeated a message
	dropEvent      func(event.Event) bool          // if not nil, selects events that do not reach the state
	steps          [2]int                          // the number of all steps, and of those under the newest rules
	replayed       *State                          // built from the first replayedEvents events, each encoded and decoded
	replayedEvents int
	breakglass     []*modelBreakglass
	clusterOnly    bool // operators and stewards only change the cluster
}

type sent struct {
	number int
	proof  statement.Proof
}

var newDeploymentEvents = sync.OnceValue(func() []event.Event {
	return newDeployment(panicker{}).events
})

type panicker struct{}

func (panicker) Helper()                           {}
func (panicker) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// resumeDeployment returns the same as newDeployment, but replays cached events instead of signing new messages.
func resumeDeployment(t tester) *deployment {
	return resumeFromEvents(t, newDeploymentEvents())
}

func resumeFromEvents(t tester, log []event.Event) *deployment {
	dep := &deployment{t: t, state: NewState(), now: startTime, nonces: 1000, skipDigests: true}
	for _, e := range log {
		Evolve(dep.state, e)
	}
	dep.events = slices.Clone(log)
	dep.chain = dep.state.Chain()
	return dep
}

// newRandomWalk returns a walk whose policy lists either one broker or four.
func newRandomWalk(rt *rapid.T) *randomWalk {
	w := &randomWalk{
		deployment: resumeDeployment(rt), rt: rt, proofs: map[int]statement.Proof{},
		granted: map[broker.GrantID]broker.Grant{}, timeBefore: startTime, replayed: NewState(),
		model: &model{now: int64(startTime), requests: map[int]oracle.Request{}, decided: map[int]bool{},
			policies: oracle.Policies{oracle.Lab()}},
	}
	w.model.cluster = &modelCluster{rules: event.Rules, listed: []string{"b1"}, members: map[string]bool{"b1": true},
		removed: map[string]bool{}, holders: map[string]string{}}
	if rapid.Bool().Draw(rt, "four brokers") {
		w.deployment = resumeFromEvents(rt, fourBrokerEvents())
		w.model.policies = append(w.model.policies, oracle.Lab())
		w.model.cluster.listed = []string{"b1", "b2", "b3", "b4"}
	}
	return w
}

// model is the state that the oracle expects.
type model struct {
	now      int64
	policies oracle.Policies
	requests map[int]oracle.Request // by number
	decided  map[int]bool           // the numbers of the messages that were decided
	cluster  *modelCluster
}

// accepts reports whether a message gets as far as a decision: it must be authentic, new and recent. If so, the model's
// clock advances.
func (m *model) accepts(number int, created, at int64, authentic bool) (now int64, heard bool) {
	now = max(m.now, at)
	if m.decided[number] || !authentic || oracle.Stale(created, now) != nil {
		return now, false
	}
	m.decided[number] = true
	m.now = now
	return now, true
}

// keep stores the result of a step, unless it was refused.
func (m *model) keep(number int, next oracle.Request, why []oracle.Kind) []oracle.Kind {
	if len(why) == 0 {
		m.requests[number] = next
	}
	return why
}

// adopt decides every request again under a new policy.
func (m *model) adopt(p oracle.Policy, at int64) {
	m.now = max(m.now, at)
	m.policies = append(m.policies, p)
	for number, a := range m.requests {
		m.requests[number] = m.policies.Adopted(a, m.now, m.cluster.rules)
	}
}

func (m *model) tick(at int64) {
	now := max(m.now, at)
	for number, a := range m.requests {
		if after, due := a.Due(now); due {
			m.requests[number] = after
			m.now = now
		}
	}
}

func pick[T any](w *randomWalk, what string, from ...T) T {
	return rapid.SampledFrom(from).Draw(w.rt, what)
}

// rarely is true one time in eight, so that most steps are what honest users do.
func (w *randomWalk) rarely(what string) bool {
	return rapid.IntRange(0, 7).Draw(w.rt, "odd "+what) == 7
}

// drawHead draws a message's creation time and its signer. Usually those are about now and the user whom the head names.
func (w *randomWalk) drawHead(h *statement.Head) (signer string, authentic bool) {
	w.number++
	h.Created = w.now.Add(pick[statement.Seconds](w, "created", 0, -1, -5, -20, 10))
	if w.rarely("clock") {
		h.Created = w.now.Add(pick[statement.Seconds](w, "created", -60, -61, -30, 30, 60, 61))
	}
	h.NotAfter = h.Created.Add(300)
	signer = string(h.Person)
	if !w.rarely("signer") {
		return signer, true
	}
	signer = pick(w, "forger", "mallory", "alice", "bob", "stranger")
	return signer, signer == string(h.Person)
}

// fileStatement files a message as a leader whose clock may be wrong, and compares the result with the oracle's.
func (w *randomWalk) fileStatement(kind CommandKind, p statement.Proof, created statement.Time, authentic bool,
	take func(now int64) []oracle.Kind) {
	at := w.now.Add(pick[statement.Seconds](w, "leader's clock", 0, 0, 0, -30, 5))
	c := Command{V: CommandVersion, At: at, Kind: kind, Rules: w.state.Rules(), Proof: p}
	w.sent = append(w.sent, sent{w.number, p})
	now, heard := w.model.accepts(w.number, int64(created), int64(at), authentic)
	var why []oracle.Kind
	if heard {
		why = take(now)
	}
	d, err := w.apply(c)
	if (err == nil) != (heard && len(why) == 0) || (heard && err != nil &&
		!slices.Contains(why, oracle.Kind(broker.KindOf(err)))) {
		w.disagree("decided: %t; the oracle refuses it as %v, the state machine says %v", heard, why, err)
	}
	w.noteGrants(d)
}

func (w *randomWalk) noteGrants(d Decided) {
	w.last = d
	for _, e := range d.Events {
		if opened, ok := e.(*event.GrantOpened); ok {
			if _, before := w.granted[opened.Grant.ID]; before {
				w.disagree("%s opened twice", opened.Grant.ID)
			}
			w.granted[opened.Grant.ID] = opened.Grant
		}
	}
}

func (w *randomWalk) fileRequest(*rapid.T) {
	role := pick[statement.RoleName](w, "role", "db-admin", "root", "root", "web-deploy")
	person := pick[statement.Person](w, "asker", "alice", "alice", "erin")
	hosts := pick(w, "hosts", []statement.HostName{"db1"}, []statement.HostName{"db2"},
		[]statement.HostName{"db1", "db2"})
	if role == "web-deploy" {
		hosts = []statement.HostName{"web1"}
	}
	if role == "root" {
		person = pick[statement.Person](w, "asker", "alice", "bob")
	}
	if w.rarely("asker") {
		person = pick[statement.Person](w, "asker", "erin", "bob", "mallory")
	}
	if w.rarely("hosts") {
		hosts = pick(w, "hosts", []statement.HostName{"web1"}, []statement.HostName{"db2", "web1"})
	}
	r := w.draftRequest(person, role, hosts...)
	signer, authentic := w.drawHead(&r.Head)
	r.Duration = pick[statement.Seconds](w, "duration", 20, 600, 1800)
	r.Expires = r.Created.Add(pick[statement.Seconds](w, "expires", 600, 3600))
	if w.rarely("limits") {
		r.Duration = pick[statement.Seconds](w, "duration", 3600, 3601, 4*3600, 4*3600+1)
		r.Expires = r.Created.Add(pick[statement.Seconds](w, "expires", 30, 3600, 3601))
	}
	if in := pick[statement.Seconds](w, "scheduled", 0, 0, 0, 60, 1200); in != 0 {
		r.At = r.Created.Add(in)
	}
	if text := pick(w, "command", "", "", "", "id", "uptime"); text != "" && len(hosts) == 1 && r.At == 0 {
		r.Command = statement.Command{Account: statement.Account(oracle.Lab().Roles[string(role)].Accounts[0]), Text: text}
		if w.rarely("account") {
			r.Command.Account = "root"
		}
	}
	p := w.sign(r, key(signer))
	number := w.number
	w.requests = append(w.requests, number)
	w.proofs[number] = p
	w.fileStatement(FileRequest, p, r.Created, authentic, func(now int64) []oracle.Kind {
		next, why := w.model.policies.File(oracle.TermsOf(r), slices.Collect(maps.Values(w.model.requests)), now,
			w.state.Rules())
		return w.model.keep(number, next, why)
	})
}

func stringsOf[T ~string](list []T) []string {
	var out []string
	for _, v := range list {
		out = append(out, string(v))
	}
	return out
}

// drawRequest draws one of the filed requests, mostly one that is still open.
func (w *randomWalk) drawRequest() (number int, ok bool) {
	from := slices.DeleteFunc(slices.Clone(w.requests), func(number int) bool {
		a, filed := w.model.requests[number]
		return !filed || a.Closed != 0
	})
	if len(from) == 0 || w.rarely("request") {
		from = w.requests
	}
	if len(from) == 0 {
		return 0, false
	}
	back := rapid.IntRange(0, min(len(from)-1, 3)).Draw(w.rt, "which request, from the last")
	return from[len(from)-1-back], true
}

func (w *randomWalk) fileDecision(*rapid.T) {
	number, ok := w.drawRequest()
	if !ok {
		return
	}
	person := pick[statement.Person](w, "approver", "bob", "carol", "carol", "gwen", "gwen")
	if w.rarely("approver") {
		person = pick[statement.Person](w, "approver", "alice", "bob", "mallory", "dave")
	}
	verdict := statement.Approve
	if w.rarely("verdict") {
		verdict = statement.Deny
	}
	d := w.draftDecision(person, verdict, w.proofs[number])
	signer, authentic := w.drawHead(&d.Head)
	if d.Verdict == statement.Approve {
		d.Duration = pick[statement.Seconds](w, "narrowed to", 0, 0, 0, 300, 900, 3601)
		d.Hosts = pick(w, "narrowed to hosts", nil, nil, nil, []statement.HostName{"db1"}, []statement.HostName{"db2"})
	}
	w.fileStatement(FileDecision, w.sign(d, w.keyOf(signer, authentic)), d.Created, authentic,
		func(now int64) []oracle.Kind {
			return w.stepOf(number, func(a oracle.Request) (oracle.Request, []oracle.Kind) {
				if d.Verdict == statement.Deny {
					return w.model.policies.Deny(a, string(person), int64(d.Created), now, w.state.Rules())
				}
				return w.model.policies.Approve(a, oracle.ApprovalOf(d), now)
			})
		})
}

// keyOf returns the signer's key. bob has two.
func (w *randomWalk) keyOf(signer string, authentic bool) ssh.Signer {
	if authentic && signer == "bob" && pick(w, "bob's second key", true, false) {
		return key("bob 2")
	}
	return key(signer)
}

func (w *randomWalk) fileEnd(*rapid.T) {
	number, ok := w.drawRequest()
	if !ok {
		return
	}
	how := statement.Withdraw
	person := statement.Person("alice")
	if a, filed := w.model.requests[number]; filed {
		person = statement.Person(a.Person)
		if a.State == oracle.Approved || w.rarely("end") {
			how = pick(w, "how", statement.Return, statement.Revoke)
		}
	}
	if how == statement.Revoke || w.rarely("ender") {
		person = pick[statement.Person](w, "ender", "bob", "carol", "dave", "alice", "erin", "mallory")
	}
	e := statement.End{Head: w.head(statement.KindEnd, person), How: how,
		Grant: string(broker.StemOf(w.proofs[number].Hash()).Grant())}
	if how == statement.Withdraw {
		e.Grant = ""
		e.Request = string(broker.StemOf(w.proofs[number].Hash()).Request())
	}
	signer, authentic := w.drawHead(&e.Head)
	w.fileStatement(EndAccess, w.sign(e, key(signer)), e.Created, authentic, func(now int64) []oracle.Kind {
		return w.stepOf(number, func(a oracle.Request) (oracle.Request, []oracle.Kind) {
			end := map[statement.How]func(oracle.Request, string, int64) (oracle.Request, []oracle.Kind){
				statement.Withdraw: w.model.policies.Withdraw, statement.Return: w.model.policies.Return,
				statement.Revoke: w.model.policies.Revoke}
			return end[how](a, string(person), now)
		})
	})
}

func (w *randomWalk) fileCertificate(*rapid.T) {
	number, ok := w.drawRequest()
	if !ok {
		return
	}
	person := statement.Person("alice")
	if a, filed := w.model.requests[number]; filed && !w.rarely("holder") {
		person = statement.Person(a.Person)
	}
	c := statement.Certificate{
		Head: w.head(statement.KindCertificate, person), Grant: string(broker.StemOf(w.proofs[number].Hash()).Grant()),
		Key: publicKeyOf("some laptop"),
	}
	signer, authentic := w.drawHead(&c.Head)
	w.fileStatement(IssueCertificate, w.sign(c, key(signer)), c.Created, authentic, func(now int64) []oracle.Kind {
		return w.stepOf(number, func(a oracle.Request) (oracle.Request, []oracle.Kind) {
			return w.model.policies.Certify(a, string(person), int64(c.Created), now)
		})
	})
}

// stepOf applies a step to one request in the oracle. If the request was refused or has been dropped, the result is
// oracle.Missing.
func (w *randomWalk) stepOf(number int, step func(oracle.Request) (oracle.Request, []oracle.Kind)) []oracle.Kind {
	a, filed := w.model.requests[number]
	if !filed || a.Dropped(int64(w.state.Now())) {
		return []oracle.Kind{oracle.Missing}
	}
	next, why := step(a)
	return w.model.keep(number, next, why)
}

// fileAgain is a random step that repeats an earlier message byte for byte.
func (w *randomWalk) fileAgain(*rapid.T) {
	if len(w.sent) == 0 {
		return
	}
	old := w.sent[rapid.IntRange(0, len(w.sent)-1).Draw(w.rt, "which statement")]
	if !w.model.decided[old.number] {
		return
	}
	d, _ := w.file(old.proof)
	w.repeated = true
	w.noteGrants(d)
}

// sometimes is true for one step in four.
func (w *randomWalk) sometimes(what string) bool {
	return w.clusterOnly || rapid.IntRange(0, 3).Draw(w.rt, what) == 3
}

// changePolicy has the steward sign another policy.
func (w *randomWalk) changePolicy(*rapid.T) {
	if !w.sometimes("policy changes") {
		return
	}
	name := pick(w, "role changed", "db-admin", "root")
	next := w.model.policies[len(w.model.policies)-1]
	role := next.Roles[name]
	approvers := pick(w, "approvers", []string{"bob", "carol", "gwen"}, []string{"carol", "erin", "gwen"},
		[]string{"bob", "carol", "dave"})
	eligible := pick(w, "eligible", []string{"alice", "bob"}, []string{"alice", "erin"})
	if w.rarely("eligible") {
		eligible = pick(w, "eligible", []string{"bob"}, []string{"erin"})
	}
	role.Parts = []oracle.Part{{Count: pick(w, "count", 1, 2), From: approvers}}
	role.Eligible = nil
	for _, person := range eligible {
		role.Eligible = append(role.Eligible, oracle.Eligibility{Who: person})
	}
	role.Longest = pick[int64](w, "longest", 1800, 3600, 4*3600)
	next.Roles = maps.Clone(next.Roles)
	next.Roles[name] = role
	p := w.signRevision(changeRole(statement.RoleName(name), func(r *policy.Role) {
		r.Approvals = policy.Approvals{Count: role.Parts[0].Count, From: typed[policy.Name](approvers)}
		r.Eligible = typed[policy.Name](eligible)
		r.Longest = statement.Seconds(role.Longest)
		r.Default = min(r.Default, statement.Seconds(role.Longest))
	}))
	d, err := w.file(p)
	if err != nil {
		w.disagree("policy: %v", err)
	}
	w.model.adopt(next, int64(w.now))
	w.noteGrants(d)
}

func (w *randomWalk) advanceClock(*rapid.T) {
	w.now += pick[statement.Time](w, "seconds", 1, 10, 30, 61, 120, 600, 1800, 3600, 7200)
	w.last = Decided{}
}

func (w *randomWalk) fileTick(*rapid.T) {
	w.model.tick(int64(w.now))
	w.noteGrants(w.tick())
}

// disagreement is a step on which the state machine and the oracle disagree.
type disagreement struct{ error }

func (w *randomWalk) disagree(format string, args ...any) {
	panic(disagreement{fmt.Errorf(format, args...)})
}

// apply decides a command and applies its events. An event that is dropped keeps its index and changes nothing.
func (w *randomWalk) apply(c Command) (Decided, error) {
	if w.dropEvent == nil {
		return w.deployment.apply(c)
	}
	d, err := w.decideOnly(c)
	for _, e := range d.Events {
		if w.dropEvent(e) {
			e = &event.PolicyForked{Header: e.Head()} // a fork without a revision has no effect
		}
		Evolve(w.state, e)
		w.events = append(w.events, e)
	}
	return d, err
}

// run takes random steps and checks the invariants after each. It returns an error for the first invariant that fails.
func (w *randomWalk) run(steps map[string]func(*rapid.T), promises map[string]func(*randomWalk) error) (broken error) {
	defer func() {
		if found := recover(); found != nil {
			differ, is := found.(disagreement)
			if !is {
				panic(found)
			}
			broken = differ.error
		}
	}()
	names := slices.Sorted(maps.Keys(steps))
	hold := func() error {
		for _, sentence := range slices.Sorted(maps.Keys(promises)) {
			if err := promises[sentence](w); err != nil {
				return fmt.Errorf("broken: %s: %w", sentence, err)
			}
		}
		return nil
	}
	for range rapid.IntRange(10, 50).Draw(w.rt, "steps") {
		w.timeBefore = w.state.Now()
		w.repeated = false
		steps[pick(w, "step", names...)](w.rt)
		w.steps[0]++
		if w.state.Rules() == event.Rules {
			w.steps[1]++
		}
		if err := hold(); err != nil {
			return err
		}
	}
	w.replayed = NewState()
	w.replayedEvents = 0 // replay all events: no later step may have changed one
	return hold()
}

// allSteps returns every kind of step. Frequent ones are listed more than once.
func (w *randomWalk) allSteps() map[string]func(*rapid.T) {
	return map[string]func(*rapid.T){
		"ask": w.fileRequest, "ask too": w.fileRequest, "decide": w.fileDecision, "decide too": w.fileDecision,
		"decide again": w.fileDecision, "end": w.fileEnd, "certify": w.fileCertificate,
		"repeat": w.fileAgain, "change": w.changePolicy, "wait": w.advanceClock, "tick": w.fileTick,
		"cluster": w.changeCluster, "list": w.changeListedBrokers,
		"enter": w.fileBreakglass,
	}
}
