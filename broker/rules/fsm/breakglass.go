package fsm

import (
	"cmp"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// LongestBreakglass returns how long a break-glass or console session can last. After that it can be reviewed even if its
// end was never reported, because a dead host sends no report.
func LongestBreakglass(doc *policy.Document) statement.Seconds {
	const atConsole = statement.Day
	if doc.Breakglass == nil {
		return atConsole
	}
	return max(atConsole, doc.Breakglass.Longest)
}

// BreakglassSessions returns the break-glass sessions that await review, in the order in which they were reported.
func (s *State) BreakglassSessions() []BreakglassSession {
	all := valuesOf(s.breakglass)
	slices.SortFunc(all, func(a, b BreakglassSession) int { return cmp.Compare(a.Index, b.Index) })
	return all
}

// isTooNewForRelease010 reports whether a message is too new for brokers of release 0.1.0, which a cluster under rules version 4
// may still include. Those brokers refuse such a message without logging an event, so newer brokers must do the same.
func isTooNewForRelease010(b statement.Body) bool {
	switch b := b.(type) {
	case statement.Report:
		unknown := func(a statement.Account) bool { return a != "" && !a.IsPlain() }
		return b.What.Entry() || unknown(b.Account) || (b.Asked != nil && unknown(b.Asked.As))
	case statement.Review:
		return !b.Entry.IsZero()
	case statement.Block, statement.Acknowledgement, statement.Attestation, statement.NotifyTest:
		return true
	default:
		return false
	}
}

// reviewBreakglass handles the review of one break-glass session, or of all sessions in a range of the audit log.
func (t *transition) reviewBreakglass(b statement.Review, p statement.Proof) error {
	doc := t.chain.Current()
	breakglass := t.state.breakglassNamed(b)
	missing := broker.Refuse(broker.Missing, "entry-missing")
	if err := t.requireAdmin(missing, statement.Auditor, statement.Operator); err != nil {
		return err
	}
	if len(breakglass) == 0 {
		return missing
	}

	for _, e := range breakglass {
		switch {
		case !MayReviewBreakglass(doc, e, b.Person), t.rules < feature.OwnReviews && e.isBy(b.Person):
			return cmp.Or(e.CheckNotCustodian(doc, b.Person), error(broker.Refuse(broker.Denied, "review-own")))
		case e.Left == 0 && t.now < e.At.Add(LongestBreakglass(doc)):
			return broker.Refuse(broker.Conflict, "entry-open", e.Session, e.Host)
		}
	}

	for _, e := range breakglass {
		reviewed := &event.EntryReviewed{Host: e.Host, Session: e.Session, Person: b.Person, Own: e.isBy(b.Person), Proof: p}
		if b.Span != nil {
			reviewed.Report = e.Report
		}
		t.addEvent(reviewed)
	}
	return nil
}

// breakglassNamed returns the break-glass sessions that a review covers. A review of several sessions contains a hash
// of the list that the reviewer saw. The result is nil if that list differs from the sessions that now await review in
// that range.
func (s *State) breakglassNamed(b statement.Review) []BreakglassSession {
	if b.Span == nil {
		if e, open := s.breakglass[b.Entry]; open {
			return []BreakglassSession{e}
		}
		return nil
	}

	breakglass := slices.DeleteFunc(s.BreakglassSessions(), func(e BreakglassSession) bool { return !b.Span.Has(e.Index) })
	var reports []statement.Hash
	for _, e := range breakglass {
		reports = append(reports, e.Report)
	}
	if len(breakglass) > statement.MaxSpanned || statement.SumOfBreakglass(reports) != b.Entry {
		return nil
	}
	return breakglass
}

// deleteBreakglass forgets a session that was reviewed.
func (s *State) deleteBreakglass(e *event.EntryReviewed) {
	report := e.Report
	if report.IsZero() {
		report = bodyOf[statement.Review](e.Proof).Entry
	}
	delete(s.breakglass, report)
	s.breakglassSums.Set(report, nil)
}

// addBreakglass stores a break-glass session that a host has reported, until someone reviews it.
//
// If report.Account is empty, the host is instead reporting a gap in its own records of break-glass sessions. That
// needs a review too, so it is stored like a session that has already ended.
func (s *State) addBreakglass(e *event.HostReported, report statement.Report) {
	added := BreakglassSession{Host: e.Host, Session: report.Session, Report: e.Proof.Hash(), Index: e.Index,
		At: min(report.At, e.At)}
	for _, custodian := range report.Custodians() {
		added.Custodians = append(added.Custodians, custodian.Name)
	}
	if report.Account == "" {
		added.Left = e.Index
	}

	var last BreakglassSession
	ofHost := 0
	for _, other := range s.breakglass {
		if other.Host != e.Host {
			continue
		}
		ofHost++
		if ofHost == 1 || last.Index < other.Index {
			last = other
		}
	}

	if ofHost >= MaxBreakglassSessions {
		added = last
		added.More++
	}
	s.putBreakglass(added)
}

// endBreakglass marks a break-glass session as ended. Two sessions can have the same host name and session ID if a new
// machine has taken over the name. In that case the later session is marked.
func (s *State) endBreakglass(e *event.HostReported, report statement.Report) {
	found := false
	var last BreakglassSession
	for _, other := range s.breakglass {
		if other.Host == e.Host && other.Session == report.Session && (!found || last.Index < other.Index) {
			found = true
			last = other
		}
	}
	if found && last.Left == 0 {
		last.Left = e.Index
		s.putBreakglass(last)
	}
}

func (s *State) putBreakglass(e BreakglassSession) {
	s.breakglass[e.Report] = e
	s.breakglassSums.Set(e.Report, e)
}

// BreakglassSession is a break-glass or console session, opened without a grant, that has not been reviewed yet. It is read-only.
type BreakglassSession struct {
	Host       statement.HostName `json:"host"`
	Session    string             `json:"session"` // the ID that the host gave to the session, such as "e-3"
	Report     statement.Hash     `json:"report"`  // hash of the host's report, to which a review refers
	Index      uint64             `json:"index"`   // index of the event that holds the report
	At         statement.Time     `json:"at"`      // the time that the host reported, but no later than when the report was logged
	Left       uint64             `json:"left,omitzero"`
	Custodians []string           `json:"custodians,omitempty"` // the custodians who opened the session
	// More counts the host's later sessions that were not stored, because the host had reached MaxBreakglassSessions.
	// Those sessions appear only in the audit log.
	More int `json:"more,omitzero"`
}

// MaxBreakglassSessions limits how many break-glass sessions of one host are stored individually, because each stays until it is
// reviewed.
const MaxBreakglassSessions = 100

// MayReviewBreakglass reports whether a user may review a break-glass session. The user must be an operator or an
// auditor. If they are also one of the custodians who opened the session, they may review it only if nobody else can.
func MayReviewBreakglass(doc *policy.Document, e BreakglassSession, person statement.Person) bool {
	var entered []statement.Person
	for _, custodian := range e.Custodians {
		entered = append(entered, statement.Person(custodian))
	}
	isOnlyReviewer := e.isBy(person) && !doc.HasOtherAdmin(entered, statement.Operator, statement.Auditor)
	return (doc.Auditor(person) || doc.Operator(person)) && (isOnlyReviewer || e.CheckNotCustodian(doc, person) == nil)
}

func (e BreakglassSession) isBy(person statement.Person) bool {
	return slices.Contains(e.Custodians, string(person))
}

// CheckNotCustodian refuses a reviewer who may be one of the custodians who opened the session.
func (e BreakglassSession) CheckNotCustodian(doc *policy.Document, reviewer statement.Person) error {
	if e.isBy(reviewer) {
		return broker.Refuse(broker.Denied, "review-own")
	}
	for _, custodian := range e.Custodians {
		if doc.MayBeSameUser(reviewer, statement.Person(custodian)) {
			return broker.Refuse(broker.Denied, "same-user", reviewer, custodian)
		}
	}
	return nil
}
