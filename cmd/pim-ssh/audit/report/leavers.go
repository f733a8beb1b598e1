package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/event"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
)

// outcome is the effect of a leaver's blocks and removal, at the end of the period.
type outcome string

const (
	outcomeBlocked     outcome = "blocked"
	outcomeRemoved     outcome = "removed" // enough only for a workload identity
	outcomeNotBlocked  outcome = "removed, not blocked"
	outcomeMissed      outcome = "the block missed"
	outcomeUnconfirmed outcome = "blocked a subject that nobody is known to have used"
	outcomeHasAccess   outcome = "still has access"
)

// leaver is a user or workload identity that was blocked or removed in the period.
type leaver struct {
	Name     statement.Person
	Outcome  outcome
	CutOff   statement.Time // when the user lost all access; zero if they may still have some
	LastUsed statement.Time
	History  []incident

	named   []credential   // what the period's blocks named
	removed statement.Time // when a revision removed the user; zero if they are still listed, or listed again
	// isRestored is set if a restore from backup lost the time of the removal. The field above then holds the time of
	// the restore.
	isRestored bool
	cause      string // who signed the last block, and why
	// providers lists the identity providers at which the last `pim-ssh block` command blocked the user. It includes ""
	// if the command blocked SSH keys.
	providers []string
}

// noteBlock notes that keys or an SSO identity were blocked or unblocked.
func (m *months) noteBlock(ev event.Event, row summary.Event) {
	block, named := blockIn(ev)
	name := block.Of
	what := cli.Count(len(named), "key")
	switch {
	case block.Subject != "":
		what = fmt.Sprintf("subject %s at %s", block.Subject, block.Issuer)
		// block.Of is only a label that the signer chose, so prefer the user for whom the policy lists the subject.
		owner, _ := m.policy().SubjectOwner(block.Issuer, block.Subject)
		name = cmp.Or(owner, getOrAdd(m.credentials, named[0]).formerOwner, name)
	case slices.Contains(named, credential{workload: name}):
		what = "workload identity"
	}

	l := getOrAdd(m.leavers, name)
	l.named = appendNew(l.named, named...)
	verb := "unblocked"
	if !block.Lift {
		verb = "blocked"
		m.countBlock(l, row.Actor+": "+block.Why, string(block.Issuer))
	}
	l.note(row.At, fmt.Sprintf("%s %s by %s: %s", what, verb, row.Actor, block.Why))
}

func (l *leaver) note(at statement.Time, what string) {
	l.History = append(l.History, incident{At: at, What: what})
}

// countBlock counts runs of `pim-ssh block` in m.Blocks. One run can log several events: one for the SSH keys, and one
// for each identity provider. So an event counts as a new run only if its signer or reason differs from the last, or if
// its provider is repeated.
func (m *months) countBlock(l *leaver, cause, provider string) {
	if cause != l.cause || slices.Contains(l.providers, provider) {
		m.Blocks++
		l.cause = cause
		l.providers = nil
	}
	l.providers = append(l.providers, provider)
}

func isListed(doc *policy.Document, name statement.Person) bool {
	return len(doc.People[name].Keys) > 0 || doc.Machines[name].Issuer != ""
}

// noteRemovals notes the users that the policy revision doc removes, or brings back.
func (m *months) noteRemovals(before, doc *policy.Document, r revision) {
	by := fmt.Sprintf(" by revision %d, signed by %s", r.Number, r.SignedBy)
	for name, l := range m.leavers {
		if isListed(doc, name) && !isListed(before, name) {
			l.removed = 0
			l.note(r.At, "added again"+by)
		}
	}

	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(before.People)), maps.Keys(before.Machines)) {
		if isListed(doc, name) {
			continue
		}
		l := getOrAdd(m.leavers, name)
		l.removed = r.At
		l.note(r.At, "removed from the policy"+by)
		for issuer, subject := range before.People[name].Subjects {
			getOrAdd(m.credentials, credential{issuer: issuer, subject: subject}).formerOwner = name
		}
	}
}

// noteRestore corrects the time at which users were removed, after a restore from backup.
//
// If a user was removed after the backup was taken, the restore logs that policy revision again, with the earliest time
// at which it could have taken effect. The user may still have had access then, so the report shows the time of the
// restore instead.
func (m *months) noteRestore(gap verdict.Reason) {
	for _, l := range m.leavers {
		if l.removed != 0 && l.removed >= gap.From && l.removed <= gap.Until {
			l.removed = gap.Until
			l.isRestored = true
		}
	}
}

// lastListed returns the credentials that the policy last listed for a user or workload identity.
func lastListed(chain policy.Chain, name statement.Person) (all []credential) {
	for doc := range chain.Versions(1, policy.TopicUser(name)) {
		if doc.Machines[name].Issuer != "" {
			return []credential{{workload: name}}
		}
		for _, key := range doc.People[name].Keys {
			all = append(all, credential{key: key})
		}
		for issuer, subject := range doc.People[name].Subjects {
			if subject != "" {
				all = append(all, credential{issuer: issuer, subject: subject})
			}
		}
		if len(all) > 0 {
			break
		}
	}
	return all
}

// survivesRemoval reports whether a credential still gives access when the policy no longer lists it. A key opens the
// user's own accounts, and an SSO subject may be in an eligible group.
func survivesRemoval(doc *policy.Document, c credential) bool {
	for _, role := range doc.Roles {
		for _, group := range role.AskerNames() {
			if issuer, isSSO := group.Issuer(); isSSO && issuer == c.issuer {
				return true
			}
		}
	}
	return c.key != ""
}

// outcomeOf says what became of a leaver. If none of their credentials works any more, it also returns since when.
func (m *months) outcomeOf(name statement.Person) (_ outcome, cutOff statement.Time) {
	doc := m.policy()
	l := m.leavers[name]
	isBlocked := func(c credential) bool { return m.blockedSince(c) != 0 }
	own := m.subjects[name]
	if !name.FromDirectory() {
		own = lastListed(m.chain.Until(doc.Revision), name)
	}
	isRemoved := !name.FromDirectory() && !isListed(doc, name)

	if len(own) == 0 { // the name is only a label, so go by the subjects
		own = l.named
		if slices.ContainsFunc(own, func(c credential) bool { return isBlocked(c) && !m.credentials[c].hasSigned }) {
			return outcomeUnconfirmed, 0
		}
	}

	for _, c := range own {
		switch {
		case isBlocked(c):
			cutOff = max(cutOff, m.blockedSince(c))
		case isRemoved && !survivesRemoval(doc, c):
			cutOff = max(cutOff, l.removed, m.since)
		case isRemoved:
			return outcomeNotBlocked, 0
		case name.FromDirectory() && slices.ContainsFunc(l.named, isBlocked) && !slices.Contains(l.named, c):
			return outcomeMissed, 0
		default:
			return outcomeHasAccess, 0
		}
	}
	if !slices.ContainsFunc(own, isBlocked) {
		return outcomeRemoved, cutOff
	}
	return outcomeBlocked, cutOff
}

// undecidedLeavers returns those whose outcome may depend on a block or a subject from before the period.
func (m *months) undecidedLeavers() (names []statement.Person) {
	for name := range m.leavers {
		if _, cutOff := m.outcomeOf(name); cutOff == 0 {
			names = append(names, name)
		}
	}
	return names
}

// When returns the date on which the user lost all access.
func (l *leaver) When() string {
	if l.isRestored && l.CutOff == l.removed {
		return date(l.CutOff) + " or earlier"
	}
	return date(l.CutOff)
}

// IsUsedLate reports whether a host still let the user in after they left, as a disconnected host can.
func (l *leaver) IsUsedLate() bool {
	isBeforeUse := func(left statement.Time) bool { return left != 0 && left < l.LastUsed }
	return isBeforeUse(l.CutOff) || isBeforeUse(l.removed) || (l.Outcome == outcomeMissed && isBeforeUse(l.History[0].At))
}

func (p *page) addLeavers() {
	for _, name := range slices.Sorted(maps.Keys(p.leavers)) {
		l := p.leavers[name]
		l.Name = name
		l.LastUsed = p.lastUsed[name]
		l.Outcome, l.CutOff = p.outcomeOf(name)
		p.Leavers = append(p.Leavers, l)
		if l.CutOff != 0 {
			p.CutOff = append(p.CutOff, fmt.Sprintf("%s (%s)", name, l.When()))
		} else if l.Outcome != outcomeHasAccess {
			p.NotCutOff = append(p.NotCutOff, fmt.Sprintf("%s (%s)", name, l.Outcome))
		}
		if l.IsUsedLate() {
			p.UsedLate = append(p.UsedLate, name)
		}
	}
}
