package clustertest

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/anishathalye/porcupine"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest/oracle"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// The model's assumptions about the brokers and the test policy.
const (
	kept     = 60 * 60 // seconds for which a finished request stays readable
	operator = statement.Person("dave")
)

// rules are the access rules of package oracle, the reference model that the brokers' answers are compared with. They
// are written in Go, and not read from the brokers' policy.
var rules = oracle.Policies{oracle.Lab()}

// firstAnswer is the answer that a signed message got when it was first decided.
type firstAnswer struct {
	known    bool // a client received the answer
	response result
	lo       statement.Time
}

// modelState is the model's state for all requests that have the same user, role and hosts. It is immutable, so each
// step creates a new modelState.
type modelState struct {
	requests map[statement.Hash]oracle.Request
	firsts   map[statement.Hash]firstAnswer
	last     uint64 // the index of the latest acknowledged event
	key      string
}

func newModelState(requests map[statement.Hash]oracle.Request, firsts map[statement.Hash]firstAnswer,
	last uint64) *modelState {
	var b strings.Builder
	compare := func(x, y statement.Hash) int { return slices.Compare(x[:], y[:]) }
	for _, hash := range slices.SortedFunc(maps.Keys(requests), compare) {
		fmt.Fprintf(&b, "%x %s;", hash[:6], keyOf(requests[hash]))
	}
	for _, hash := range slices.SortedFunc(maps.Keys(firsts), compare) {
		fmt.Fprintf(&b, "%x%t%s%d%s;", hash[:6], firsts[hash].known, firsts[hash].response.kind, firsts[hash].response.index,
			firsts[hash].response.grant)
	}
	fmt.Fprint(&b, last)
	return &modelState{requests, firsts, last, b.String()}
}

// keyOf summarises a request's state as a string, for comparing model states. It includes everything that can affect
// the request's later behaviour.
func keyOf(r oracle.Request) string {
	return fmt.Sprint(r.State, r.Decided, r.Approvals, r.Window(), r.GrantEnded)
}

// model returns the specification for porcupine, the linearizability checker. It describes the requests that have the
// same user, role and hosts.
func model() porcupine.Model {
	m := porcupine.NondeterministicModel{
		Init: func() []any { return []any{newModelState(nil, nil, 0)} },
		Step: func(state, input, _ any) []any {
			var next []any
			for _, w := range state.(*modelState).step(input.(*Op)) {
				next = append(next, w)
			}
			return next
		},
		Equal:             func(a, b any) bool { return a.(*modelState).key == b.(*modelState).key },
		DescribeOperation: func(input, _ any) string { return input.(*Op).String() },
		DescribeState:     func(state any) string { return fmt.Sprint(state) },
	}
	return m.ToModel()
}

// operations converts ops for porcupine, the linearizability checker. A write that got no response is given an infinite
// end time, because it may take effect at any later time, or never.
func operations(ops []*Op) []porcupine.Operation {
	var all []porcupine.Operation
	for _, op := range ops {
		back := op.Return
		if back == 0 && op.Body == nil {
			continue // a read that got no response tells us nothing about the state
		}
		if back == 0 {
			back = math.MaxInt64
		}
		all = append(all, porcupine.Operation{Input: op, Call: op.Call, Return: back})
	}
	return all
}

// outcome is one possible result of submitting a signed message.
type outcome struct {
	kind     broker.Kind
	becomes  *oracle.Request // the request's new state; nil if it is unchanged
	unstored bool            // the refusal is not logged, so the same message can be decided again
}

// step returns the possible states after an operation, or none if the operation is impossible in this state.
func (w *modelState) step(op *Op) []*modelState {
	if op.Body == nil {
		if w.shows(op) {
			return []*modelState{w}
		}
		return nil
	}

	if op.Resent && op.Return != 0 && op.Answer.kind == broker.Expired && op.Hi > op.Body.Header().Created+kept {
		// The message was resent so late that the brokers may have forgotten the first attempt. They would then answer
		// "expired" even if that attempt had succeeded, so treat the outcome as unknown.
		unknown := *op
		unknown.Return = 0
		return w.step(&unknown)
	}
	if before, decided := w.firsts[op.Proof]; decided {
		return w.repeat(op, before)
	}

	var next []*modelState
	for _, o := range w.outcomes(op) {
		if op.Return == 0 || w.fits(o, op) {
			next = append(next, w.after(o, op))
		}
	}
	if op.Return == 0 {
		next = append(next, w) // the state may also be unchanged, if the message never arrived
	}
	return next
}

// repeat is like step, for a signed message that the brokers have already handled. They must answer as they did the
// first time, unless they may have forgotten it.
func (w *modelState) repeat(op *Op, before firstAnswer) []*modelState {
	switch {
	case op.Return == 0 || op.Hi > before.lo+kept:
		return []*modelState{w}
	case !before.known && op.Answer.kind == before.response.kind:
		// The client never received the first answer, so record this one for comparison with later repeats.
		return []*modelState{w.withAnswer(op, op.Answer)}
	case op.Answer.kind == before.response.kind && op.Answer.message == before.response.message &&
		op.Answer.index == before.response.index && op.Answer.grant == before.response.grant:
		return []*modelState{w}
	default:
		return nil
	}
}

func (w *modelState) withAnswer(op *Op, t result) *modelState {
	firsts := maps.Clone(w.firsts)
	firsts[op.Proof] = firstAnswer{true, t, op.Lo}
	return newModelState(w.requests, firsts, w.last)
}

// fits reports whether the answer that the client received matches this outcome.
func (w *modelState) fits(o outcome, op *Op) bool {
	if op.Answer.kind != o.kind {
		return false
	}
	if o.kind != "" {
		return true
	}
	id := broker.StemOf(op.About)
	grant := broker.GrantID("")
	if o.becomes.State == oracle.Approved {
		grant = id.Grant()
	}
	return op.Answer.index > w.last && op.Answer.request == id.Request() && op.Answer.grant == grant
}

// after returns the state that results from an outcome.
func (w *modelState) after(o outcome, op *Op) *modelState {
	if o.unstored {
		return w
	}

	requests := w.requests
	firsts := maps.Clone(w.firsts)
	last := w.last
	if firsts == nil {
		firsts = map[statement.Hash]firstAnswer{}
	}
	t := op.Answer
	if op.Return == 0 {
		t = result{kind: o.kind}
	}
	firsts[op.Proof] = firstAnswer{op.Return != 0, t, op.Lo}

	if o.becomes != nil {
		requests = maps.Clone(requests)
		if requests == nil {
			requests = map[statement.Hash]oracle.Request{}
		}
		requests[op.About] = *o.becomes
		last = max(last, t.index)
	}
	return newModelState(requests, firsts, last)
}

// outcomes returns every way in which a broker could decide the message while its clock is between op.Lo and op.Hi.
func (w *modelState) outcomes(op *Op) []outcome {
	var may []outcome
	add := func(o outcome) {
		if !slices.ContainsFunc(may, func(x outcome) bool {
			return x.kind == o.kind && x.unstored == o.unstored &&
				(o.becomes == nil || keyOf(*x.becomes) == keyOf(*o.becomes))
		}) {
			may = append(may, o)
		}
	}

	if r, filed := w.requests[op.About]; filed && op.Hi > forgotten(r) {
		add(outcome{kind: broker.Missing})
	}

	created := int64(op.Body.Header().Created)
	for _, now := range w.moments(op) {
		for _, kind := range oracle.Stale(created, now) {
			add(outcome{kind: broker.Kind(kind), unstored: true})
		}
		if oracle.Stale(created, now) != nil {
			continue
		}
		next, why := w.decide(op, now)
		for _, kind := range why {
			add(outcome{kind: broker.Kind(kind)})
		}
		if len(why) == 0 {
			next.Certificates = 0 // not tracked, because no run comes near the limit
			add(outcome{becomes: &next})
		}
	}
	return may
}

// moments returns the times at which the model should try an operation, whose exact time is only known to lie between
// op.Lo and op.Hi. The result can change only at a deadline, such as a request's expiry. So it is enough to try those
// two bounds, and the second before and after each deadline in between.
func (w *modelState) moments(op *Op) []int64 {
	lo := int64(op.Lo)
	hi := int64(op.Hi)
	created := int64(op.Body.Header().Created)
	all := []int64{lo, hi}
	edge := func(last int64) {
		for _, at := range []int64{last, last + 1} {
			if lo < at && at < hi {
				all = append(all, at)
			}
		}
	}

	edge(created - 61)
	edge(created + 60)
	for _, r := range w.requests {
		edge(r.Deadline())
		edge(r.Window().Until - 1)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// decide applies an operation to the reference model (package oracle). It returns the request's next state, or the
// reasons why a broker should refuse the operation.
func (w *modelState) decide(op *Op, now int64) (oracle.Request, []oracle.Kind) {
	if body, asks := op.Body.(statement.Request); asks {
		ask := oracle.TermsOf(body)
		ask.Revision = 1 // any revision will do, because the roles are the same in all of them
		return rules.File(ask, slices.Collect(maps.Values(w.requests)), now, event.Rules)
	}

	r, filed := w.requests[op.About]
	if !filed {
		return r, []oracle.Kind{oracle.Missing}
	}

	person := string(op.Person)
	switch body := op.Body.(type) {
	case statement.Decision:
		if body.Verdict == statement.Deny {
			return rules.Deny(r, person, int64(body.Created), now, event.Rules)
		}
		return rules.Approve(r, oracle.ApprovalOf(body), now)
	case statement.End:
		switch body.How {
		case statement.Withdraw:
			return rules.Withdraw(r, person, now)
		case statement.Return:
			return rules.Return(r, person, now)
		default:
			return rules.Revoke(r, person, now)
		}
	case statement.Certificate:
		return rules.Certify(r, person, int64(body.Created), now)
	default:
		return r, []oracle.Kind{oracle.Invalid}
	}
}

// forgotten returns the time after which brokers may forget a finished request.
func forgotten(r oracle.Request) statement.Time {
	return statement.Time(max(r.Expires, r.Window().Until) + kept)
}

// ended returns how a request or its grant ended, as a broker would report it.
func ended(r oracle.Request) broker.EndedHow {
	switch {
	case r.State == oracle.Withdrawn:
		return broker.EndedByWithdraw
	case r.GrantEnded == oracle.Returned:
		return broker.EndedByReturn
	case r.GrantEnded == oracle.Revoked:
		return broker.EndedByRevoke
	}
	return ""
}

// mayShowEnd reports whether a broker's answer agrees with the model on how a request ended.
//
// Two answers are allowed for a scheduled request that was still pending when its window passed: revoked, or not ended.
// Brokers revoke such a request in their next periodic check (the Tick command), and the model does not know when that
// runs.
func mayShowEnd(r oracle.Request, op *Op) bool {
	missedWindow := r.State == oracle.Pending && r.Deadline() < min(r.Expires, int64(op.Hi))
	return op.Answer.ended == ended(r) || (missedWindow && op.Answer.ended == broker.EndedByRevoke)
}

// shows reports whether what a user or host observed is consistent with this state.
func (w *modelState) shows(op *Op) bool {
	r, filed := w.requests[op.About]
	switch op.Action {
	case ActionRead:
		if !filed || !rules.MaySee(r.Terms, string(op.Person)) {
			return op.Answer.kind == broker.Missing
		}
		return (op.Answer.kind == broker.Missing && op.Hi > forgotten(r)) || (op.Answer.kind == "" && reads(r, op))
	case ActionList:
		return filed && r.State == oracle.Approved && ended(r) == op.Answer.ended
	case ActionHear:
		if r.State == oracle.RequestDenied { // brokers report a denied request to hosts as withdrawn
			return op.Answer.ended == broker.EndedByWithdraw
		}
		return filed && mayShowEnd(r, op)
	case ActionStart:
		return filed && r.State == oracle.Approved
	default:
		return false
	}
}

// reads reports whether the request that a user read matches the model's request r.
func reads(r oracle.Request, op *Op) bool {
	state := string(op.Answer.state) == string(r.State)
	if r.State == oracle.Pending {
		state = (op.Answer.state == broker.StatePending && int64(op.Lo) <= r.Deadline()) ||
			(op.Answer.state == broker.StateExpired && int64(op.Hi) > r.Deadline())
	}
	same := slices.EqualFunc(op.Answer.decisions, r.Decided, func(x statement.Person, y string) bool {
		return string(x) == y
	})
	return state && same && mayShowEnd(r, op) && (op.Answer.grant != "") == (r.State == oracle.Approved)
}
