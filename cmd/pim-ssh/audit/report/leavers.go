package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/audit/verdict"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
)

// leaver is a user or workload identity that was blocked or removed in the period.
type leaver struct {
	Name     statement.Person
	CutOff   statement.Time // when the user lost all access; zero if they still had some at the period's end
	LastUsed statement.Time
	History  []incident

	// blocked says which of the user's credentials are blocked. Each map key is an SSH key's fingerprint or an identity
	// provider's name.
	blocked  map[string]bool
	subjects map[statement.IssuerName]string // the SSO identities that the user had when they were removed
	removed  statement.Time                  // when a revision removed the user; zero if they are still listed, or listed again
	// isRestored is set if a restore from backup lost the time at which access ended. CutOff then holds the time of the
	// restore.
	isRestored bool
	cause      string // who signed the last block, and why
	// providers lists the identity providers at which the last `pim-ssh block` command blocked the user. It includes ""
	// if the command blocked SSH keys.
	providers []string
}

// noteBlock notes that keys or an SSO identity were blocked or unblocked.
func (m *months) noteBlock(proof statement.Proof, row summary.Event) {
	// Decode the message as a block of an SSO identity. This works for a block of SSH keys too, because both types have
	// the fields Of, Lift and Why.
	block := summary.Body[statement.SubjectBlock](proof)
	what := "workload identity"
	credentials := []string{string(block.Issuer)}
	if keys := summary.Body[statement.Block](proof).Keys; len(keys) > 0 {
		what = cli.Count(len(keys), "key")
		credentials = cli.Fingerprints(keys)
	}

	id := block.Of
	name := block.Of
	// Identify the user by SSO subject. block.Of is only a label that the signer chose, and several users can share it.
	if block.Subject != "" {
		what = fmt.Sprintf("subject %s at %s", block.Subject, block.Issuer)
		owner, _ := m.policy().SubjectOwner(block.Issuer, block.Subject)
		for _, l := range m.leavers {
			if l.subjects[block.Issuer] == block.Subject {
				name = l.Name
			}
		}
		name = cmp.Or(owner, name)
		id = name
		if name.FromDirectory() {
			id += statement.Person(" " + what)
		}
	}

	l := m.leaver(id)
	l.Name = name
	for _, credential := range credentials {
		l.blocked[credential] = !block.Lift
	}
	verb := "unblocked"
	if !block.Lift {
		verb = "blocked"
		m.countBlock(l, row.Actor+": "+block.Why, string(block.Issuer))
	}
	l.note(m.policy(), row.At, fmt.Sprintf("%s %s by %s: %s", what, verb, row.Actor, block.Why))
}

func (m *months) leaver(name statement.Person) *leaver {
	if m.leavers[name] == nil {
		m.leavers[name] = &leaver{Name: name, blocked: map[string]bool{}}
	}
	return m.leavers[name]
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

// noteRemovals notes the users that the policy revision doc removes. It also notes users who had lost all access, and
// who regain it under doc.
func (m *months) noteRemovals(before, doc *policy.Document, r revision) {
	isListed := func(name statement.Person) bool {
		return len(doc.People[name].Keys) > 0 || doc.Machines[name].Issuer != ""
	}
	by := fmt.Sprintf(" by revision %d, signed by %s", r.Number, r.SignedBy)

	for name, l := range m.leavers {
		if !isListed(name) {
			continue
		}
		hadLeft := l.leftAt() != 0
		l.removed = 0
		l.subjects = nil
		if hadLeft && !l.isCutOff(doc) {
			l.note(doc, r.At, "given access again"+by)
		}
	}

	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(before.People)), maps.Keys(before.Machines)) {
		if !isListed(name) {
			l := m.leaver(name)
			l.removed = r.At
			l.subjects = before.People[name].Subjects
			l.note(doc, r.At, "removed from the policy"+by)
		}
	}
}

// noteRestore corrects the time at which removed users lost access, after a restore from backup.
//
// If a user was removed after the backup was taken, the restore logs that policy revision again, with the earliest time
// at which it could have taken effect. The user may still have had access then, so the report shows the time of the
// restore instead.
func (m *months) noteRestore(gap verdict.Reason) {
	isInGap := func(at statement.Time) bool { return at != 0 && at >= gap.From && at <= gap.Until }
	for _, l := range m.leavers {
		if l.removed != 0 && isInGap(l.CutOff) {
			l.CutOff = gap.Until
			l.isRestored = true
		}
		if isInGap(l.removed) {
			l.removed = gap.Until
		}
	}
}

func (l *leaver) note(doc *policy.Document, at statement.Time, what string) {
	l.History = append(l.History, incident{At: at, What: what})
	if l.isCutOff(doc) {
		l.CutOff = cmp.Or(l.CutOff, at)
	} else {
		l.CutOff = 0
	}
}

// isCutOff reports whether the user has lost all access, as opposed to having only some of their credentials blocked.
func (l *leaver) isCutOff(doc *policy.Document) bool {
	for _, key := range cli.Fingerprints(doc.People[l.Name].Keys) {
		if !l.blocked[key] {
			return false
		}
	}
	for issuer, subject := range doc.People[l.Name].Subjects {
		// Unless the SSO identity is blocked too, the user can still log in with SSO and a new SSH key.
		if subject != "" && !l.blocked[string(issuer)] {
			return false
		}
	}
	for _, role := range doc.Roles {
		for _, group := range role.AskerNames() {
			issuer, isSSO := group.Issuer()
			// A user who was removed from the policy may still be eligible through this SSO group, unless their SSO
			// identity is blocked.
			if isSSO && l.subjects[issuer] != "" && !l.blocked[string(issuer)] {
				return false
			}
		}
	}
	return l.removed != 0 || slices.Contains(slices.Collect(maps.Values(l.blocked)), true)
}

// When returns the date on which the user lost all access, or "no" if they still have some.
//
// It appends "or earlier" if the date is only an upper bound. That happens if a restore from backup lost the exact
// time. It also happens if a removed user may already have been blocked before the report's period.
func (l *leaver) When() string {
	switch {
	case l.CutOff == 0 && l.removed != 0:
		return "not known: may still qualify through an SSO group, unless blocked earlier"
	case l.CutOff == 0:
		return "no"
	case l.isRestored, len(l.blocked) == 0 && l.LastUsed == 0:
		return date(l.CutOff) + " or earlier"
	}
	return date(l.CutOff)
}

// leftAt returns when the user was cut off or, failing that, removed from the policy. It is zero if neither happened.
func (l *leaver) leftAt() statement.Time { return cmp.Or(l.CutOff, l.removed) }

// IsUsedLate reports whether a host still let the user in after they left, as a disconnected host can.
func (l *leaver) IsUsedLate() bool { return l.leftAt() != 0 && l.LastUsed > l.leftAt() }

func (p *page) addLeavers() {
	for _, id := range slices.Sorted(maps.Keys(p.leavers)) {
		l := p.leavers[id]
		l.LastUsed = p.lastUsed[l.Name]
		p.Leavers = append(p.Leavers, l)
		if l.CutOff != 0 {
			p.CutOff = append(p.CutOff, fmt.Sprintf("%s (%s)", l.Name, l.When()))
		} else if l.removed != 0 {
			p.MayQualify = append(p.MayQualify, l.Name)
		}
		if l.IsUsedLate() {
			p.UsedLate = append(p.UsedLate, l.Name)
		}
	}
}
