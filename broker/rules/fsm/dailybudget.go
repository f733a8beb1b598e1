package fsm

import (
	"cmp"
	"slices"
	"strconv"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Daily budgets limit how many bytes a runaway host or client can add to the audit log. A host's budget counts all of
// its reports. A signing key's budget counts only its refused messages, so a user's valid messages are always accepted.
//
// When a budget runs out, brokers log BudgetSpent. For the rest of the day, they stop logging refusals for that host or
// key, and refuse the host's reports of sessions and sudo commands. A host also has a higher, hard limit: see
// hardlimit.go.

// enrolmentsBudget is how many bytes of refused enrolments one host or pool may add to the audit log in a day, from
// rules version 7 on. The limit is needed because anyone with a used token can sign any number of enrolments.
const enrolmentsBudget = 5_000_000

// spending counts the bytes that one host or key has added to the audit log today. "Today" is the UTC day of the latest
// event.
type spending struct {
	Spender event.Spender `json:"spender"`
	Bytes   int64         `json:"bytes"`
	Told    bool          `json:"told,omitzero"`    // a BudgetSpent event was logged; reset if the budget is raised
	Capped  bool          `json:"capped,omitzero"`  // the host has reached its hard limit, and that was logged
	Reserve int64         `json:"reserve,omitzero"` // bytes added above the hard limit; not counted in Bytes
}

func (u spending) isOver(budget int64) bool { return u.Told && budget > 0 && u.Bytes >= budget }

func dayOf(t statement.Time) statement.Time { return t - t%statement.Time(statement.Day) }

func (s *State) budgetOf(who event.Spender) int64 {
	switch {
	case who.Host != "":
		return s.chain.Current().DailyBudget.Host
	case who.IsEnrolments():
		return enrolmentsBudget
	}
	return s.chain.Current().DailyBudget.Key
}

// chargeOf returns whose daily budget an event is charged to, and how many bytes. bytes is 0 if the event is not
// charged.
func (s *State) chargeOf(e event.Event) (who event.Spender, bytes int64) {
	var p statement.Proof
	switch e := e.(type) {
	case *event.HostReported:
		who.Host = e.Host
		p = e.Proof
	case *event.HostRenewed:
		if s.Rules() < feature.EnrolmentBudgets {
			return who, 0
		}
		who.Host = e.Host
		p = e.Proof
	case *event.StatementRefused:
		if e.Statement == statement.KindEnrolment {
			return s.chargeOfEnrolment(e)
		}
		who.Host = e.Host
		who.Person = e.Person
		p = e.Proof
		who.Blocked = e.Why.Code == "key-blocked" || e.ForSubjectBlock()
	default:
		return who, 0
	}

	if s.budgetOf(who) == 0 && s.hardLimitOf(who) == 0 {
		return who, 0
	}
	size := len(p.Payload)
	if who.Host == "" {
		who.With = s.signedWith(p)
		if s.Rules() >= feature.NewKeyTypes { // a post-quantum signature is several times as large as its payload
			size += len(slices.Concat(p.Signatures...))
		}
	}
	return who, int64(size)
}

// chargeOfEnrolment returns the daily budget that a refused enrolment counts against, and the enrolment's size in
// bytes.
//
// That budget is separate from the enrolled host's own budget, which another machine could otherwise use up by claiming
// the host's name. All machines of a pool share one such budget, so that they cannot get a fresh budget by choosing a
// new name.
func (s *State) chargeOfEnrolment(e *event.StatementRefused) (who event.Spender, bytes int64) {
	if s.Rules() < feature.EnrolmentBudgets {
		return who, 0
	}
	who.With = "host " + string(e.Host)
	if pool := bodyOf[statement.HostToken](bodyOf[statement.Enrolment](e.Proof).Token).Pool; pool != "" {
		who.With = "pool " + string(pool)
	}
	return who, int64(len(e.Proof.Payload))
}

func (s *State) signedWith(p statement.Proof) string {
	if signer, _ := SignerOf(s.chain.Current(), p); !signer.Listed() {
		return string(signer.Holder()) // Identify the signer by Holder instead of by key, because an SSO user can change keys at will.
	}
	o, err := statement.Open(p)
	if err != nil {
		return "" // unreachable: Decide has already opened the proof
	}
	return o.Signers[0].Key.Fingerprint()
}

// spentToday returns how much a host or key has added to the audit log on the day of this command.
func (t *transition) spentToday(who event.Spender) spending {
	if dayOf(t.now) != dayOf(t.state.now) {
		return spending{}
	}
	return t.state.spendings.at(spenderKey(who))
}

// checkDailyBudget enforces a host's two daily limits: the hard limit (see checkHardLimit) and the lower daily budget.
// The refusals are not logged.
//
// Once a host is over its budget, routine reports such as logins are refused, and the host must send only their totals.
// This is the only case in which a report gets an error of kind Expired. From that kind, the host learns that it is
// over budget, and that it can reuse the report's sequence number.
func (t *transition) checkDailyBudget(b statement.Body) error {
	if err := t.checkHardLimit(b); err != nil {
		return err
	}
	r, is := b.(statement.Report)
	who := event.Spender{Host: r.Host}
	if is && r.Sequence > t.state.hosts.at(r.Host).Sequence && t.spentToday(who).isOver(t.state.budgetOf(who)) && r.MayBeSummed() {
		return broker.Refuse(broker.Expired, "daily-budget-spent", r.Host, dayOf(t.now).Add(statement.Day))
	}
	return nil
}

// Unrecorded wraps a refusal that was not logged because the signer is over the daily budget. The leader logs only a
// count of such refusals.
type Unrecorded struct {
	error
	Spender event.Spender
}

// Unwrap returns the refusal.
func (u Unrecorded) Unwrap() error { return u.error }

// chargeDailyBudget checks the event that a message has caused against the signer's daily budget. If the event reaches
// a limit, a BudgetSpent event is added. If the event records a refusal and the signer is already over budget, the
// event is discarded.
//
// The argument is the message's refusal, or nil. It is returned as it is, or wrapped in Unrecorded if its event was
// discarded.
func (t *transition) chargeDailyBudget(refusal error) error {
	if len(t.events) != 1 {
		return refusal
	}
	who, bytes := t.state.chargeOf(t.events[0])
	if bytes == 0 {
		return refusal
	}

	spent := t.spentToday(who)
	tomorrow := dayOf(t.now).Add(statement.Day)
	budget := t.state.budgetOf(who)
	hardLimit := t.state.hardLimitOf(who)
	switch {
	case budget > 0 && !spent.isOver(budget) && spent.Bytes+bytes >= budget:
		t.addEvent(&event.BudgetSpent{Spender: who, Bytes: budget, Until: tomorrow})
	// A refusal with a TOTP code is always logged, so that guesses count towards the lockout.
	case spent.isOver(budget) && refusal != nil && t.checks.Code == nil && t.checks.Old == nil:
		t.events = nil
		return Unrecorded{refusal, who}
	case hardLimit > 0 && !spent.isAtHardLimit(hardLimit) && spent.Bytes+bytes >= hardLimit:
		t.addEvent(&event.BudgetSpent{Spender: who, Bytes: hardLimit, Until: tomorrow, Ceiling: true})
	}
	return refusal
}

// SumUp returns the command that logs a count of refusals.
func SumUp(sum event.RefusalSum, at statement.Time) Command {
	return Command{V: CommandVersion, At: at, Kind: SumRefusals, Refusals: sum}
}

func (t *transition) sumRefusals(sum event.RefusalSum) {
	if t.rules >= feature.RefusalSums && sum.Count > 0 && sum.From <= sum.Until && sum.Until <= t.now {
		t.addEvent(&event.RefusalsSummed{RefusalSum: sum})
	}
}

// countSpending counts an event against the daily budgets. The argument "before" is the time of the previous event. If
// a new day has begun since then, all budgets are reset first.
func (s *State) countSpending(e event.Event, before statement.Time) {
	if dayOf(before) != dayOf(s.now) {
		s.spendings = newTable[string, spending]()
		s.spendingSums = digestMap[event.Spender]{}
	}
	switch e := e.(type) {
	case *event.BudgetSpent:
		s.noteSpent(e)
	case *event.HostEnrolled:
		// Reset the budget, so that a new host does not inherit the usage of an earlier host with the same name.
		if who := (event.Spender{Host: e.Host}); s.Rules() >= feature.EnrolmentBudgets {
			s.spendingSums.Set(who, nil)
			s.spendings.delete(spenderKey(who))
		}
	default:
		if who, bytes := s.chargeOf(e); bytes > 0 {
			s.charge(who, bytes)
		}
	}
}

func (s *State) charge(who event.Spender, bytes int64) {
	u := s.spendings.at(spenderKey(who))
	u.Spender = who
	u.Told = u.isOver(s.budgetOf(who))
	u.Capped = u.isAtHardLimit(s.hardLimitOf(who))
	if u.Capped {
		u.Reserve += bytes
	} else {
		u.Bytes += bytes
	}
	s.putSpending(u)
}

func (s *State) noteSpent(e *event.BudgetSpent) {
	u := s.spendings.at(spenderKey(e.Spender))
	u.Spender = e.Spender
	switch {
	case e.Ceiling:
		u.Capped = true
	// The host has used up its budget. Set its byte count to exactly that budget, even if the real count is higher. If
	// stewards have just lowered the budget, the real count could already exceed the hard limit, which is twice the
	// budget. The host could then not even send totals in place of its reports.
	case s.hardLimitOf(e.Spender) > 0:
		u.Told = true
		u.Bytes = e.Bytes
	default:
		u.Told = true
	}
	s.putSpending(u)
}

func (s *State) putSpending(u spending) {
	s.spendingSums.Set(u.Spender, u)
	s.spendings.set(spenderKey(u.Spender), u)
}

// spenderKey returns a spender's key in State.spendings. Keys are unique because host and user names contain no line
// breaks.
func spenderKey(who event.Spender) string {
	return string(who.Host) + "\n" + string(who.Person) + "\n" + who.With + "\n" + strconv.FormatBool(who.Blocked)
}

func compareSpendings(x, y spending) int {
	a := x.Spender
	b := y.Spender
	order := cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Person, b.Person), cmp.Compare(a.With, b.With))
	switch {
	case order != 0 || a.Blocked == b.Blocked:
		return order
	case a.Blocked:
		return 1
	}
	return -1
}

// dailyBudgetUsed finds the host or key that is closest to using up today's budget, and returns the fraction that it
// has used, from 0 to 1. If hosts have no budget, their hard daily limit is used instead.
func (s *State) dailyBudgetUsed(now statement.Time) (used float64) {
	for u := range s.spendings.values() {
		if budget := cmp.Or(s.budgetOf(u.Spender), s.hardLimitOf(u.Spender)); budget > 0 && dayOf(now) == dayOf(s.now) {
			used = max(used, min(1, float64(u.Bytes)/float64(budget)))
		}
	}
	return used
}
