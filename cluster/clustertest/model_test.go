package clustertest

import (
	"testing"

	"github.com/anishathalye/porcupine"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

const noon = statement.Time(946728000)

// historyBuilder builds a history of operations by hand. Each operation ends before the next begins, unless the test
// changes its timestamps.
type historyBuilder struct {
	ops  []*Op
	tick int64
	made int
}

func (h *historyBuilder) add(op *Op) *Op {
	h.tick += 2
	op.Call = h.tick
	op.Return = h.tick + 1
	if op.Lo == 0 {
		op.Lo = noon
		op.Hi = noon + 1
	}
	h.ops = append(h.ops, op)
	return op
}

func (h *historyBuilder) head(person statement.Person, kind statement.Kind) statement.Head {
	return statement.Head{Kind: kind, Person: person, Created: noon, NotAfter: noon + 3600}
}

func (h *historyBuilder) fresh() statement.Hash {
	h.made++
	return statement.Hash{0: byte(h.made), 1: 7}
}

// request adds a request that the broker accepted.
func (h *historyBuilder) request(person statement.Person, role statement.RoleName, host statement.HostName) *Op {
	hash := h.fresh()
	body := statement.Request{Head: h.head(person, statement.KindRequest), Role: role,
		Hosts: []statement.HostName{host}, Duration: 60, Expires: noon + 30}
	return h.add(&Op{Action: ActionRequest, About: hash, Proof: hash, Person: person, Body: body,
		Answer: result{index: uint64(h.tick) + 1, request: broker.StemOf(hash).Request()}})
}

// decide adds an approval or denial that the broker accepted. If fills is set, the response says that it opened the grant.
func (h *historyBuilder) decide(person statement.Person, about *Op, verdict statement.Verdict, fills bool) *Op {
	body := statement.Decision{Head: h.head(person, statement.KindDecision), Request: about.About, Verdict: verdict}
	op := &Op{Action: ActionDecide, About: about.About, Proof: h.fresh(), Person: person, Body: body,
		Answer: result{index: uint64(h.tick) + 1, request: broker.StemOf(about.About).Request()}}
	if fills {
		op.Answer.grant = broker.StemOf(about.About).Grant()
	}
	return h.add(op)
}

func (h *historyBuilder) end(person statement.Person, about *Op, how statement.How) *Op {
	id := broker.StemOf(about.About)
	return h.add(&Op{Action: ActionRevoke, About: about.About, Proof: h.fresh(), Person: person,
		Body:   statement.End{Head: h.head(person, statement.KindEnd), How: how},
		Answer: result{index: uint64(h.tick) + 1, request: id.Request(), grant: id.Grant()}})
}

// expiredApproval adds an approval that the broker refuses as expired, at most "after" seconds past noon. It then adds a
// login under the grant, which is possible only if an earlier attempt to send the approval had succeeded.
func (h *historyBuilder) expiredApproval(resent bool, after statement.Time) {
	a := h.request("alice", "db-admin", "db1")
	op := h.decide("bob", a, statement.Approve, true)
	op.Answer = result{kind: broker.Expired}
	op.Resent = resent
	op.Hi = noon + after
	h.observe(ActionStart, a, result{})
}

// missedWindow adds a request that is scheduled for the first ten seconds after noon, and is never approved. A host and a
// user then see it as revoked, at most "after" seconds past noon.
func (h *historyBuilder) missedWindow(after statement.Time) {
	a := h.request("alice", "db-admin", "db1")
	body := a.Body.(statement.Request)
	body.At = noon
	body.Duration = 10
	a.Body = body
	h.observe(ActionHear, a, result{ended: broker.EndedByRevoke}).Hi = noon + after
	h.observe(ActionRead, a, result{state: broker.StateExpired, ended: broker.EndedByRevoke}).Hi = noon + after
}

func (h *historyBuilder) observe(did Action, about *Op, seen result) *Op {
	return h.add(&Op{Action: did, About: about.About, Person: "frank", Answer: seen})
}

func (h *historyBuilder) isLinearizable() bool {
	return porcupine.CheckOperations(model(), operations(h.ops))
}

// TestChaosModelAcceptsOnlyValidHistories tells stories that rightly happened, and stories that no rule allows.
func TestChaosModelAcceptsOnlyValidHistories(t *testing.T) {
	for name, c := range map[string]struct {
		tell func(*historyBuilder)
		want bool
	}{
		"asked, approved, revoked": {func(h *historyBuilder) {
			a := h.request("alice", "db-admin", "db1")
			h.decide("bob", a, statement.Approve, true)
			h.observe(ActionStart, a, result{})
			h.end("dave", a, statement.Revoke)
			h.observe(ActionHear, a, result{ended: broker.EndedByRevoke})
		}, true},
		"a scheduled request ends after its window": {func(h *historyBuilder) { h.missedWindow(11) }, true},
		"a scheduled request does not end earlier":  {func(h *historyBuilder) { h.missedWindow(10) }, false},
		"nobody approves their own": {func(h *historyBuilder) {
			h.decide("bob", h.request("bob", "root", "db1"), statement.Approve, false)
		}, false},
		"a stranger approves nothing": {func(h *historyBuilder) {
			h.decide("mallory", h.request("alice", "db-admin", "db1"), statement.Approve, true)
		}, false},
		"who is not eligible asks for nothing": {func(h *historyBuilder) { h.request("mallory", "db-admin", "db1") }, false},
		"a role reaches its own hosts only":    {func(h *historyBuilder) { h.request("alice", "db-admin", "web1") }, false},
		"one of two approvals is no grant": {func(h *historyBuilder) {
			h.decide("bob", h.request("alice", "root", "db1"), statement.Approve, true)
		}, false},
		"two approvals of one person are one": {func(h *historyBuilder) {
			a := h.request("alice", "root", "db1")
			h.decide("bob", a, statement.Approve, false)
			h.decide("bob", a, statement.Approve, true)
		}, false},
		"two people's approvals are two": {func(h *historyBuilder) {
			a := h.request("alice", "root", "db1")
			h.decide("bob", a, statement.Approve, false)
			h.decide("carol", a, statement.Approve, true)
		}, true},
		"a denial ends it": {func(h *historyBuilder) {
			a := h.request("alice", "root", "db1")
			h.decide("bob", a, statement.Deny, false)
			h.decide("carol", a, statement.Approve, false)
		}, false},
		"the holder gives back, nobody else": {func(h *historyBuilder) {
			a := h.request("alice", "db-admin", "db1")
			h.decide("bob", a, statement.Approve, true)
			h.end("erin", a, statement.Return)
		}, false},
		"an end is for ever": {func(h *historyBuilder) {
			a := h.request("alice", "db-admin", "db1")
			h.decide("bob", a, statement.Approve, true)
			h.end("alice", a, statement.Return)
			h.observe(ActionList, a, result{state: broker.StateApproved})
		}, false},
		"no host starts anything before the grant": {func(h *historyBuilder) {
			a := h.request("alice", "db-admin", "db1")
			h.observe(ActionStart, a, result{})
			h.decide("bob", a, statement.Approve, true)
		}, false},
		"who reads afterwards sees it": {func(h *historyBuilder) {
			a := h.request("alice", "db-admin", "db1")
			h.decide("bob", a, statement.Approve, true)
			h.observe(ActionRead, a, result{state: broker.StatePending})
		}, false},
		"who reads meanwhile may see it or not": {func(h *historyBuilder) {
			a := h.request("alice", "db-admin", "db1")
			h.decide("bob", a, statement.Approve, true).Return += 2
			h.observe(ActionRead, a, result{state: broker.StatePending})
		}, true},
		"nothing is approved after it expired": {func(h *historyBuilder) {
			late := h.decide("bob", h.request("alice", "db-admin", "db1"), statement.Approve, true)
			late.Lo = noon + 31
			late.Hi = noon + 32
		}, false},
		"a repeated statement gets its first answer": {func(h *historyBuilder) {
			a := h.request("alice", "db-admin", "db1")
			again := *a
			h.add(&again)
		}, true},
		"and no other": {func(h *historyBuilder) {
			again := *h.request("alice", "db-admin", "db1")
			again.Answer.index++
			h.add(&again)
		}, false},
		"what nobody heard of may have happened": {func(h *historyBuilder) {
			a := h.request("alice", "db-admin", "db1")
			h.decide("bob", a, statement.Approve, true).Return = 0
			h.observe(ActionStart, a, result{})
		}, true},
		"or not": {func(h *historyBuilder) {
			a := h.request("alice", "db-admin", "db1")
			h.decide("bob", a, statement.Approve, true).Return = 0
			h.observe(ActionRead, a, result{state: broker.StatePending})
		}, true},
		"what is too old an hour later may have counted when it was first sent": {func(h *historyBuilder) {
			h.expiredApproval(true, kept+1)
		}, true},
		"not if it was sent once":             {func(h *historyBuilder) { h.expiredApproval(false, kept+1) }, false},
		"nor while brokers know their answer": {func(h *historyBuilder) { h.expiredApproval(true, kept) }, false},
		"later events have later indices": {func(h *historyBuilder) {
			a := h.request("alice", "root", "db1")
			h.decide("bob", a, statement.Approve, false)
			h.decide("carol", a, statement.Approve, true).Answer.index = 0
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			h := &historyBuilder{}
			c.tell(h)
			if got := h.isLinearizable(); got != c.want {
				t.Errorf("explained: %t, want %t", got, c.want)
			}
		})
	}
}
