package fsm

import (
	"cmp"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/event"
	"pim-ssh/broker/feature"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// LongestEntry returns how long a break-glass or console session can last. After that it can be reviewed even if its
// end was never reported, because a dead host sends no report.
func LongestEntry(doc *policy.Document) statement.Seconds {
	const atConsole = statement.Day
	if doc.Breakglass == nil {
		return atConsole
	}
	return max(atConsole, doc.Breakglass.Longest)
}

// Entries returns the break-glass sessions that await review, in the order in which they were reported.
func (s *State) Entries() []Entry {
	all := valuesOf(s.entries)
	slices.SortFunc(all, func(a, b Entry) int { return cmp.Compare(a.Index, b.Index) })
	return all
}

// needsRules5 reports whether brokers of release 0.1.0 cannot read a statement. Under rules 4 they may be in the same
// cluster, so it is refused there without an event.
func needsRules5(b statement.Body) bool {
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

// reviewEntry handles the review of one break-glass session, or of all sessions in a range of the audit log.
func (t *transition) reviewEntry(b statement.Review, p statement.Proof) error {
	doc := t.chain.Current()
	entries := t.state.entriesNamed(b)
	missing := broker.Refuse(broker.Missing, "entry-missing")
	if err := t.requireAdmin(missing, statement.Auditor, statement.Operator); err != nil {
		return err
	}
	if len(entries) == 0 {
		return missing
	}

	for _, e := range entries {
		switch {
		case !MayReviewEntry(doc, e, b.Person), t.rules < feature.OwnReviews && e.isBy(b.Person):
			return cmp.Or(e.CheckNotCustodian(doc, b.Person), error(broker.Refuse(broker.Denied, "review-own")))
		case e.Left == 0 && t.now < e.At.Add(LongestEntry(doc)):
			return broker.Refuse(broker.Conflict, "entry-open", e.Session, e.Host)
		}
	}

	for _, e := range entries {
		reviewed := &event.EntryReviewed{Host: e.Host, Session: e.Session, Person: b.Person, Own: e.isBy(b.Person), Proof: p}
		if b.Span != nil {
			reviewed.Report = e.Report
		}
		t.addEvent(reviewed)
	}
	return nil
}

// entriesNamed returns the break-glass sessions that a review covers. It returns nil unless they are exactly the
// unreviewed sessions that the reviewer saw.
func (s *State) entriesNamed(b statement.Review) []Entry {
	if b.Span == nil {
		if e, open := s.entries[b.Entry]; open {
			return []Entry{e}
		}
		return nil
	}

	entries := slices.DeleteFunc(s.Entries(), func(e Entry) bool { return !b.Span.Has(e.Index) })
	var reports []statement.Hash
	for _, e := range entries {
		reports = append(reports, e.Report)
	}
	if len(entries) > statement.MaxSpanned || statement.SumOfEntries(reports) != b.Entry {
		return nil
	}
	return entries
}

// deleteEntry forgets a session that was reviewed.
func (s *State) deleteEntry(e *event.EntryReviewed) {
	report := e.Report
	if report.IsZero() {
		report = bodyOf[statement.Review](e.Proof).Entry
	}
	delete(s.entries, report)
	s.entrySums.Set(report, nil)
}

// addEntry stores a break-glass session until it is reviewed. A report of a gap in the host's files is treated as a
// session that has already ended.
func (s *State) addEntry(e *event.HostReported, report statement.Report) {
	added := Entry{Host: e.Host, Session: report.Session, Report: e.Proof.Hash(), Index: e.Index,
		At: min(report.At, e.At)}
	for _, custodian := range report.Custodians() {
		added.Custodians = append(added.Custodians, custodian.Name)
	}
	if report.Account == "" {
		added.Left = e.Index
	}

	var last Entry
	ofHost := 0
	for _, other := range s.entries {
		if other.Host != e.Host {
			continue
		}
		ofHost++
		if ofHost == 1 || last.Index < other.Index {
			last = other
		}
	}

	if ofHost >= MaxEntries {
		added = last
		added.More++
	}
	s.putEntry(added)
}

// endEntry marks a break-glass session as ended. If a reused host name makes two sessions match, it picks the later
// one.
func (s *State) endEntry(e *event.HostReported, report statement.Report) {
	found := false
	var last Entry
	for _, other := range s.entries {
		if other.Host == e.Host && other.Session == report.Session && (!found || last.Index < other.Index) {
			found = true
			last = other
		}
	}
	if found && last.Left == 0 {
		last.Left = e.Index
		s.putEntry(last)
	}
}

func (s *State) putEntry(e Entry) {
	s.entries[e.Report] = e
	s.entrySums.Set(e.Report, e)
}

// Entry is a break-glass or console session, opened without a grant, that has not been reviewed yet. It is read-only.
type Entry struct {
	Host       statement.HostName `json:"host"`
	Session    string             `json:"session"` // the host's ID for the session, e-N
	Report     statement.Hash     `json:"report"`  // hash of the host's report, to which a review refers
	Index      uint64             `json:"index"`   // index of the event that holds the report
	At         statement.Time     `json:"at"`      // by the host's clock, but no later than the event's time
	Left       uint64             `json:"left,omitzero"`
	Custodians []string           `json:"custodians,omitempty"` // whose keys opened the host
	More       int                `json:"more,omitzero"`        // number of later sessions beyond MaxEntries; see the audit log
}

// MaxEntries limits how many break-glass sessions of one host are stored individually, because each stays until it is
// reviewed.
const MaxEntries = 100

// MayReviewEntry reports whether a user may review a break-glass session. Operators and auditors may, but a custodian
// who opened the session may only if there is no other reviewer.
func MayReviewEntry(doc *policy.Document, e Entry, person statement.Person) bool {
	var entered []statement.Person
	for _, custodian := range e.Custodians {
		entered = append(entered, statement.Person(custodian))
	}
	isOnlyReviewer := e.isBy(person) && !doc.HasOtherAdmin(entered, statement.Operator, statement.Auditor)
	return (doc.Auditor(person) || doc.Operator(person)) && (isOnlyReviewer || e.CheckNotCustodian(doc, person) == nil)
}

func (e Entry) isBy(person statement.Person) bool {
	return slices.Contains(e.Custodians, string(person))
}

// CheckNotCustodian refuses a reviewer who may be one of the custodians who entered.
func (e Entry) CheckNotCustodian(doc *policy.Document, reviewer statement.Person) error {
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
