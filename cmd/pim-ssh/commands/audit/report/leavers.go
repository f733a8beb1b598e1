package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// outcome is the effect of a leaver's blocks and removal, at the end of the period.
type outcome string

const (
	outcomeBlocked     outcome = "blocked"
	outcomeRemoved     outcome = "removed" // enough only for a workload identity
	outcomeNotBlocked  outcome = "removed, not blocked"
	outcomeMissed      outcome = "the block missed"
	outcomeEarlierKey  outcome = "the block missed a key that the policy listed earlier"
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
func (p *period) noteBlock(ev event.Event, row summary.Event) {
	block, named := blockIn(ev)
	name := block.Of
	what := text.Count(len(named), "key")
	switch {
	case block.Subject != "":
		what = fmt.Sprintf("subject %s at %s", block.Subject, block.Issuer)
		// block.Of is only a label that the signer chose, so prefer the user for whom the policy lists the subject.
		owner, _ := p.policy().SubjectOwner(block.Issuer, block.Subject)
		name = cmp.Or(owner, lists.GetOrAdd(p.credentials, named[0]).formerOwner, name)
	case slices.Contains(named, credential{workload: name}):
		what = "workload identity"
	}

	id := name
	if name.FromDirectory() { // several users can share that label
		id += statement.Person(" " + what)
	}
	l := lists.GetOrAdd(p.leavers, id)
	l.Name = name
	l.named = lists.AppendNew(l.named, named...)
	verb := "unblocked"
	if !block.Lift {
		verb = "blocked"
		p.countBlock(l, row.Actor+": "+block.Why, string(block.Issuer))
	}
	l.note(row.At, fmt.Sprintf("%s %s by %s: %s", what, verb, row.Actor, block.Why))
}

func (l *leaver) note(at statement.Time, what string) {
	l.History = append(l.History, incident{At: at, What: what})
}

// countBlock counts runs of `pim-ssh block` in p.Blocks. One run can log several events: one for the SSH keys, and one
// for each identity provider. So an event counts as a new run only if its signer or reason differs from the last, or if
// its provider is repeated.
func (p *period) countBlock(l *leaver, cause, provider string) {
	if cause != l.cause || slices.Contains(l.providers, provider) {
		p.Blocks++
		l.cause = cause
		l.providers = nil
	}
	l.providers = append(l.providers, provider)
}

func isListed(doc *policy.Document, name statement.Person) bool {
	return len(doc.People[name].Keys) > 0 || doc.Machines[name].Issuer != ""
}

// noteRemovals notes the users that the policy revision doc removes, or brings back.
func (p *period) noteRemovals(before, doc *policy.Document, r revision) {
	by := fmt.Sprintf(" by revision %d, signed by %s", r.Number, r.SignedBy)
	for name, l := range p.leavers {
		if isListed(doc, name) && !isListed(before, name) {
			l.removed = 0
			l.note(r.At, "added again"+by)
		}
	}

	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(before.People)), maps.Keys(before.Machines)) {
		if isListed(doc, name) {
			continue
		}
		l := lists.GetOrAdd(p.leavers, name)
		l.Name = name
		l.removed = r.At
		l.note(r.At, "removed from the policy"+by)
		for issuer, subject := range before.People[name].Subjects {
			lists.GetOrAdd(p.credentials, credential{issuer: issuer, subject: subject}).formerOwner = name
		}
	}
}

// noteRestore corrects the time at which users were removed, after a restore from backup.
//
// If a user was removed after the backup was taken, the restore logs that policy revision again, with the earliest time
// at which it could have taken effect. The user may still have had access then, so the report shows the time of the
// restore instead.
func (p *period) noteRestore(gap verdict.Reason) {
	for _, l := range p.leavers {
		if l.removed != 0 && l.removed >= gap.From && l.removed <= gap.Until {
			l.removed = gap.Until
			l.isRestored = true
		}
	}
}

// listedFor returns the credentials that the policy last listed for a user or workload identity, and then their earlier
// keys, which may still be in authorized_keys. It leaves out keys that another user has now, as after a change of name.
func listedFor(chain policy.Chain, name statement.Person) (last, earlier []credential) {
	for doc := range chain.Versions(1, policy.TopicUser(name)) {
		var keys []credential
		for _, key := range doc.People[name].Keys {
			if owner, isOwned := chain.Current().KeyOwner(key); !isOwned || owner == name {
				keys = append(keys, credential{key: key})
			}
		}

		switch {
		case last != nil:
			earlier = lists.AppendNew(earlier, keys...)
		case doc.Machines[name].Issuer != "":
			return []credential{{workload: name}}, nil
		case keys != nil:
			last = keys
			for issuer, subject := range doc.People[name].Subjects {
				if subject != "" {
					last = append(last, credential{issuer: issuer, subject: subject})
				}
			}
		}
	}
	return last, lists.Without(earlier, last...)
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
func (p *period) outcomeOf(l *leaver) (_ outcome, cutOff statement.Time) {
	doc := p.policy()
	name := l.Name
	isBlocked := func(c credential) bool { return p.blockedSince(c) != 0 }
	own, earlier := listedFor(p.chain.Until(doc.Revision), name)
	if name.FromDirectory() {
		own = p.subjects[name]
	}
	isRemoved := !name.FromDirectory() && !isListed(doc, name)

	for _, c := range own {
		switch {
		case isBlocked(c):
			cutOff = max(cutOff, p.blockedSince(c))
		case isRemoved && !survivesRemoval(doc, c):
			cutOff = max(cutOff, l.removed, p.since)
		case (isRemoved || name.FromDirectory()) && slices.ContainsFunc(l.named, isBlocked):
			return outcomeMissed, 0
		case isRemoved:
			return outcomeNotBlocked, 0
		default:
			return outcomeHasAccess, 0
		}
	}

	switch {
	case len(own) == 0 && slices.ContainsFunc(l.named, isBlocked):
		return outcomeUnconfirmed, 0
	case len(own) == 0:
		return outcomeHasAccess, 0
	case len(slices.DeleteFunc(earlier, isBlocked)) > 0:
		return outcomeEarlierKey, 0
	case !slices.ContainsFunc(own, isBlocked):
		return outcomeRemoved, cutOff
	}
	return outcomeBlocked, cutOff
}

// undecidedLeavers returns those whose outcome may depend on a block or a subject from before the period.
func (p *period) undecidedLeavers() (names []statement.Person) {
	for _, l := range p.leavers {
		if _, cutOff := p.outcomeOf(l); cutOff == 0 || l.Name.FromDirectory() {
			names = lists.AppendNew(names, l.Name)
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
	for _, id := range lists.SortedKeys(p.leavers) {
		l := p.leavers[id]
		if l.Name.FromDirectory() && len(p.subjects[l.Name]) == 0 { // the name is only a label, so go by the subject
			l.Name = cmp.Or(p.credentials[l.named[0]].signer, l.Name)
		}
		l.LastUsed = p.lastUsed[l.Name]
		l.Outcome, l.CutOff = p.outcomeOf(l)
		p.Leavers = append(p.Leavers, l)
		if l.CutOff != 0 { // an SSO user has a row for each blocked subject
			p.CutOff = lists.AppendNew(p.CutOff, fmt.Sprintf("%s (%s)", l.Name, l.When()))
		} else if l.Outcome != outcomeHasAccess {
			p.NotCutOff = lists.AppendNew(p.NotCutOff, fmt.Sprintf("%s (%s)", l.Name, l.Outcome))
		}
		if l.IsUsedLate() {
			p.UsedLate = lists.AppendNew(p.UsedLate, l.Name)
		}
	}
}
