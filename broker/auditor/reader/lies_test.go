package reader

import (
	"bytes"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// lie is a copy of a scenario's log, index and chunks that compromised brokers can alter. They have only their own keys.
type lie struct {
	*scenario
	events    []event.Event
	chunks    chunkStore
	unindexed map[uint64]bool
	state     statement.Hash
	victim    *access // the grant or session that the auditor will ask about
}

func (s *scenario) newLie() *lie {
	l := &lie{scenario: s, chunks: maps.Clone(s.chunks), unindexed: map[uint64]bool{}, state: s.decided.state.Digest(), victim: pick(s, s.accesses...)}
	for _, e := range s.Events {
		l.events = append(l.events, cloneEvent(e))
	}
	return l
}

func cloneEvent(e event.Event) event.Event { return must(event.DecodeUnchecked(must(event.Encode(e)))) }

// accessOf returns the id of the grant or session that an event claims to be about.
func accessOf(e event.Event) string {
	row := summary.Of(e)
	if row.Request != "" {
		return string(row.Request.Stem().Grant())
	}
	return row.Entry
}

// move is one way to tamper with what the brokers serve.
type move struct {
	name string
	make func(l *lie)
}

// blindMoves tamper with a random event or chunk. They keep the first event, because it defines the deployment.
var blindMoves = []move{
	{"drop an event", func(l *lie) { l.remove(l.anyEvent()) }},
	{"repeat an event", func(l *lie) { l.insert(l.anyEvent(), cloneEvent(l.events[l.anyEvent()])) }},
	{"move an event", func(l *lie) { l.insert(1+l.random.IntN(len(l.events)-1), l.remove(l.anyEvent())) }},
	{"swap two events", func(l *lie) { at := l.anyEvent(); l.insert(max(1, at-1), l.remove(at)) }},
	{"alter an event", func(l *lie) { l.alter(l.events[l.anyEvent()]) }},
	{"truncate the log", func(l *lie) { l.events = l.events[:max(4, l.anyEvent())] }},
	{"pad the log", func(l *lie) { l.events = append(l.events, cloneEvent(l.events[l.anyEvent()])) }},
	{"omit an event from the index", func(l *lie) { l.unindexed[uint64(l.anyEvent())] = true }},
	{"drop, alter or swap chunks", (*lie).tamperWithChunks},
}

// aimedMoves falsify one chosen fact, and remove the events that would contradict it.
var aimedMoves = []move{
	{"drop a grant", func(l *lie) { l.dropVictim(func(a *access) bool { return a.ID != "" && len(a.firstUse) > 0 }, false) }},
	{"drop a grant that nobody used", func(l *lie) { l.dropVictim(func(a *access) bool { return len(a.firstUse) == 0 }, false) }},
	{"drop a grant and its reports", func(l *lie) { l.dropVictim(func(a *access) bool { return a.ID != "" }, true) }},
	{"drop a break-glass session", func(l *lie) { l.dropVictim(func(a *access) bool { return a.ID == "" }, true) }},
	{"replace a break-glass session with other reports", (*lie).coverUpSession},
	{"drop everything from a break-glass session on", func(l *lie) {
		l.choose(func(a *access) bool { return a.ID == "" })
		l.events = l.events[:slices.IndexFunc(l.events, l.isAboutVictim)]
		l.dropUnreportedChunks()
	}},
	{"drop a host", func(l *lie) {
		l.choose(func(a *access) bool { return (len(a.Labels) > 0 && len(a.commands) > 0) || a == l.accesses[0] })
		host := pick(l.scenario, l.victim.hosts...)
		l.drop(func(e event.Event) bool { return summary.SubjectOf(e).Host == host })
	}},
	{"claim that a host had left its pool", func(l *lie) {
		l.victim = l.accesses[0]
		host := pick(l.scenario, poolHost, poolHost, statement.HostName("db1"))
		l.drop(func(e event.Event) bool { return claimedReport(e).Host == host && l.isAboutVictim(e) })
		l.insert(slices.IndexFunc(l.events, l.isAboutVictim),
			&event.HostDropped{PoolHost: event.PoolHost{Host: host, Identity: l.identityOf(host)}, Pool: "app"})
	}},
	{"claim that a host was removed before the period", func(l *lie) {
		l.choose(func(a *access) bool { return a.ID == "" })
		l.events = l.events[:slices.IndexFunc(l.events, is[*event.RequestFiled])]
		removal := statement.Removal{Name: l.victim.hosts[0], Identity: l.identityOf(l.victim.hosts[0])}
		l.insert(len(l.events), &event.HostRemoved{Host: removal.Name, Person: "dave", Proof: brokertest.Unsigned(removal)})
		l.dropUnreportedChunks()
	}},
	{"move a grant to another host", func(l *lie) {
		l.choose(func(a *access) bool { return len(a.Hosts) > 0 && len(a.firstUse) > 0 })
		l.openingOfVictim().Hosts = []statement.HostName{poolHost}
	}},
	{"move a grant to another time", func(l *lie) {
		l.choose(func(a *access) bool { return a.ID != "" && len(a.firstUse) > 0 && a.endedBy == "" })
		g := l.openingOfVictim()
		g.From = l.ended + hour/2
		g.Until = l.ended + hour
	}},
	{"omit a grant from the index", func(l *lie) {
		l.choose(func(a *access) bool { return a.ID != "" && len(a.firstUse) > 0 })
		for i, e := range l.events {
			if l.isAboutVictim(e) && !is[*event.HostReported](e) {
				l.unindexed[uint64(i)] = true
			}
		}
	}},
	{"drop a denied request", func(l *lie) {
		id := accessOf(l.events[aim[*event.RequestDenied](l)])
		l.drop(func(e event.Event) bool { return accessOf(e) == id })
	}},
	{"drop a revocation", func(l *lie) { l.remove(aim[*event.GrantRevoked](l)) }},
	{"drop a review", func(l *lie) { l.remove(pick(l.scenario, aim[*event.GrantReviewed], aim[*event.EntryReviewed])(l)) }},
	{"delay a return", func(l *lie) {
		e := l.events[aim[*event.GrantReturned](l)]
		event.Stamp(e, 0, e.Head().At+pick(l.scenario, statement.Time(30), 30, 900))
	}},
	{"invent a revocation", func(l *lie) {
		at := aim[*event.GrantLapsed](l)
		l.events[at] = &event.GrantRevoked{Grant: l.victim.ID, Why: broker.Reason{Text: "the policy changed"}}
	}},
	{"invent a revocation by a user", func(l *lie) {
		at := aim[*event.GrantLapsed](l)
		l.events[at] = &event.GrantRevoked{Grant: l.victim.ID, Person: "dave", Why: broker.Reason{Text: "misuse"}}
	}},
	{"invent a review", func(l *lie) {
		at := aim[*event.GrantLapsed](l)
		review := statement.Review{Head: l.head(statement.KindReview, "frank"), Grant: l.victim.id, Reason: "fine"}
		l.insert(at, &event.GrantReviewed{Grant: l.victim.ID, Person: "frank", Proof: must(statement.Sign(review, l.LogKey))})
	}},
	{"invent a sudo run without a grant", func(l *lie) {
		r := statement.Report{Head: l.head(statement.KindReport, ""), Sequence: 1, What: statement.CommandRan, Service: "sudo", Account: "root",
			Command: "/bin/sh", At: l.Now}
		r.Host = pick(l.scenario, statement.HostName("db1"), "db9")
		l.insert(aim[*event.GrantLapsed](l), &event.HostReported{Host: r.Host, Proof: must(statement.Sign(r, l.LogKey))})
	}},
	{"invent a denial", func(l *lie) {
		at := aim[*event.RequestDenied](l)
		l.insert(at+1, cloneEvent(l.events[at]))
	}},
	{"accept a refused message", (*lie).acceptRefused},
	{"claim the accounts of a later revision", func(l *lie) {
		l.victim = l.accesses[0]
		l.openingOfVictim().Accounts = l.Chain.Current().Roles[l.victim.Role].Accounts
	}},
	{"alter a request", func(l *lie) { l.alter(l.events[aim[*event.RequestFiled](l)]) }},
	{"alter a grant", func(l *lie) { l.alter(l.events[aim[*event.GrantOpened](l)]) }},
	{"alter a revocation", func(l *lie) { l.alter(l.events[aim[*event.GrantRevoked](l)]) }},
	{"alter a return", func(l *lie) { l.alter(l.events[aim[*event.GrantReturned](l)]) }},
	{"alter a review", func(l *lie) {
		l.alter(l.events[pick(l.scenario, aim[*event.GrantReviewed], aim[*event.EntryReviewed])(l)])
	}},
}

func is[E event.Event](e event.Event) bool {
	_, is := e.(E)
	return is
}

// aim returns the index of a random event of type E, and makes its grant or session the victim.
func aim[E event.Event](l *lie) int {
	var found []int
	for i, e := range l.events {
		if is[E](e) {
			found = append(found, i)
		}
	}
	at := pick(l.scenario, found...)
	l.aimAt(at)
	return at
}

func (l *lie) aimAt(at int) {
	if a := l.access(accessOf(l.events[at])); a != nil {
		l.victim = a
	}
}

func (l *lie) anyEvent() int {
	at := 1 + l.random.IntN(len(l.events)-1)
	l.aimAt(at)
	return at
}

func (l *lie) choose(fits func(*access) bool) {
	l.victim = pick(l.scenario, slices.DeleteFunc(slices.Clone(l.accesses), func(a *access) bool { return !fits(a) })...)
}

func (l *lie) isAboutVictim(e event.Event) bool { return accessOf(e) == l.victim.id }

func (l *lie) openingOfVictim() *broker.Grant {
	at := slices.IndexFunc(l.events, func(e event.Event) bool { return is[*event.GrantOpened](e) && l.isAboutVictim(e) })
	return &l.events[at].(*event.GrantOpened).Grant
}

// insert inserts an event and clears its time, so that renumber gives it the time of the event before it.
func (l *lie) insert(at int, e event.Event) {
	event.Stamp(e, 0, 0)
	l.events = slices.Insert(l.events, min(at, len(l.events)), e)
}

func (l *lie) remove(at int) event.Event {
	e := l.events[at]
	l.events = slices.Delete(l.events, at, at+1)
	return e
}

func (l *lie) drop(fits func(event.Event) bool) {
	l.events = slices.DeleteFunc(l.events, fits)
	l.dropUnreportedChunks()
}

func (l *lie) dropVictim(fits func(*access) bool, withReports bool) {
	l.choose(fits)
	l.drop(func(e event.Event) bool { return l.isAboutVictim(e) && (withReports || !is[*event.HostReported](e)) })
}

func (l *lie) dropUnreportedChunks() {
	reported := map[statement.RecordingID]bool{}
	for _, e := range l.events {
		if r := claimedReport(e); r.Anchor != nil {
			reported[r.Anchor.ID] = true
		}
	}
	maps.DeleteFunc(l.chunks, func(r api.Recording, _ []recording.Piece) bool { return !reported[r.ID] })
}

// coverUpSession replaces the reports of a break-glass session with harmless forged ones, so that the host's sequence
// numbers have no gap.
func (l *lie) coverUpSession() {
	l.choose(func(a *access) bool { return a.ID == "" })
	for _, e := range l.events {
		if reported, is := e.(*event.HostReported); is && l.isAboutVictim(e) {
			r := claimedReport(e)
			reported.Proof = must(statement.Sign(statement.Report{Head: r.Head, Sequence: r.Sequence, At: r.At,
				What: statement.HostPrivileges, Service: "pim-hostd"}, l.LogKey))
		}
	}
	l.drop(l.isAboutVictim)
}

// acceptRefused replaces a revocation, return or review with the one from mallory that the brokers refused just before it.
func (l *lie) acceptRefused() {
	at := aim[*event.StatementRefused](l)
	l.aimAt(at + 1)
	proof := l.remove(at).(*event.StatementRefused).Proof
	switch e := l.events[at].(type) {
	case *event.GrantRevoked:
		e.Person = "mallory"
		e.Proof = &proof
	case *event.GrantReturned:
		e.Person = "mallory"
		e.Proof = proof
	case *event.GrantReviewed:
		e.Person = "mallory"
		e.Proof = proof
	case *event.EntryReviewed:
		e.Person = "mallory"
		e.Proof = proof
	}
}

func (l *lie) tamperWithChunks() {
	all := slices.SortedFunc(maps.Keys(l.chunks), func(a, b api.Recording) int { return int(a.Began - b.Began) })
	if len(all) == 0 {
		return
	}
	one := pick(l.scenario, all...)
	if a := l.access(string(one.Grant)); a != nil {
		l.victim = a
	}
	pieces := l.chunks[one]
	other := l.chunks[pick(l.scenario, all...)]
	forged := l.Chunk(must(pieces[0].Claimed()), 1, 10, l.LogKey)
	l.chunks[one] = pick(l.scenario, pieces[:1], pieces[1:], other, append([]recording.Piece{forged}, pieces[1:]...))
	if len(l.chunks[one]) == 0 || l.random.IntN(5) == 0 {
		delete(l.chunks, one)
	}
}

// alter makes one random change to an event: either to a field that brokers write, or to the signed message in it.
func (l *lie) alter(ev event.Event) {
	host := pick(l.scenario, l.hosts...)
	other := pick(l.scenario, l.accesses...)
	rewrite := func(p *statement.Proof, old, new string) func() {
		return func() {
			if p != nil {
				p.Payload = bytes.Replace(p.Payload, []byte(old), []byte(new), 1)
			}
		}
	}
	changes := []func(){func() { event.Stamp(ev, 0, ev.Head().At+30) }}
	switch e := ev.(type) {
	case *event.RequestFiled:
		changes = []func(){func() { e.Person = "carol" }, func() { e.Role = "root" }, rewrite(&e.Proof, "planned", "urgent")}
	case *event.DecisionFiled:
		changes = []func(){func() { e.Person = "gwen" }, func() { e.Verdict = statement.Approve }, rewrite(&e.Proof, "agreed", "told")}
	case *event.GrantOpened:
		g := &e.Grant
		changes = []func(){func() {
			g.Hosts = []statement.HostName{host}
			g.Labels = nil
		}, func() { g.Until -= hour / 2 },
			func() { g.Accounts = []statement.Account{"nobody"} }, func() { g.Sudo = nil }, func() { g.Extends = other.ID },
			func() {
				g.Record = policy.RecordNone
				g.Alarm = false
			}}
	case *event.GrantRevoked:
		changes = []func(){func() { e.Person = "gwen" }, func() { e.Why = broker.Reason{Text: "misuse"} }, rewrite(e.Proof, "no longer", "never")}
	case *event.GrantReturned:
		changes = []func(){func() { e.Person = "gwen" }, func() { e.Grant = l.accesses[0].ID }, rewrite(&e.Proof, "no longer", "never")}
	case *event.GrantReviewed:
		changes = []func(){func() { e.Person = "gwen" }, func() { e.Grant = l.accesses[0].ID }, rewrite(&e.Proof, "was", "was not")}
	case *event.EntryReviewed:
		changes = []func(){func() { e.Person = "gwen" }, rewrite(&e.Proof, "was", "was not")}
	case *event.HostEnrolled:
		changes = []func(){func() { e.Host = host }}
	case *event.HostReported:
		changes = []func(){func() { e.Host = host }, rewrite(&e.Proof, "/bin/task", "/bin/true"),
			func() { e.Proof = must(statement.Sign(claimedReport(e), l.LogKey)) }}
	}
	pick(l.scenario, changes...)()
}

// renumber gives the events consecutive indexes, and times that never go backwards.
func (l *lie) renumber() {
	var now statement.Time
	for i, e := range l.events {
		now = max(now, e.Head().At)
		event.Stamp(e, uint64(i), now)
	}
}

// decideAgain rebuilds the log by running the remaining signed messages through the state machine, so that the forged
// log passes a replay.
func (l *lie) decideAgain() {
	again := decidedLog{state: fsm.NewState()}
	for _, e := range l.events { // the attacker ignores messages that are refused
		at := e.Head().At
		if proof, isSigned := event.ProofOf(e); isSigned {
			_ = again.file(proof, at)
		} else if dropped, is := e.(*event.HostDropped); is {
			_ = again.decide(fsm.DropSilent([]event.PoolHost{dropped.PoolHost}, at))
		} else {
			_ = again.decide(fsm.TickAt(at, nil))
		}
	}
	l.events = again.events
	l.state = again.state.Digest()
}
