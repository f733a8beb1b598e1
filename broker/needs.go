package broker

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// This file works out which approvals a pending request still lacks. Users see the result, and brokers use it to
// enforce the extra approvals that a hook requires. Prove calls nothing in it.

// Need is a part of the quorum that is still missing: Count more approvals by distinct users in From.
type Need struct {
	Count  int                `json:"count"`
	From   []statement.Person `json:"from"`             // who may approve now: sorted, without the requester and those who approved
	Groups []policy.Name      `json:"groups,omitempty"` // directory groups whose members may approve too
}

// String returns the need in words, such as "1 of bob, carol, gwen".
func (n Need) String() string {
	if len(n.From)+len(n.Groups) == 0 {
		return fmt.Sprintf("%d more, but nobody is left who may approve", n.Count)
	}
	names := append(text.Strings(n.From), text.Strings(n.Groups)...)
	return fmt.Sprintf("%d of %s", n.Count, strings.Join(names, ", "))
}

// Needs returns the approvals that a grant proof still lacks at now, for display. It returns nil if the quorum is
// complete, and also if the proof is invalid, was denied or has ended, because then no approval would help. Only Prove
// says whether there is a grant.
func Needs(c policy.Chain, d Dossier, now statement.Time) []Need {
	checked, err := CheckDossier(c, d)
	if err != nil || checked.Missing() == 0 {
		return nil
	}
	return checked.Needs(now)
}

// Needs returns the approvals that the request still lacks, with one entry for each part of the quorum that is not yet
// satisfied.
func (t Tally) Needs(now statement.Time) []Need {
	t = t.withinCap(now)
	people := t.approversAt(now)
	age := now.Sub(t.requestedAt)
	filled := policy.Fill(t.parts, people, t.approvesPart(now))

	var needs []Need
	for i, part := range t.parts {
		if part.Count <= filled[i] {
			continue
		}
		left := slices.DeleteFunc(t.doc.Approvers(t.role), func(p statement.Person) bool {
			return t.doc.MayBeSameUser(p, t.requester) || slices.Contains(people, p) ||
				!t.doc.As(nil).Approves(p, t.role, part, age)
		})
		needs = append(needs, Need{Count: part.Count - filled[i], From: left, Groups: t.directoryGroups(age, part)})
	}
	return needs
}

// withinCap enforces the role's limit on how many approvals may be signed with passkeys. It returns a copy of t without
// the excess passkey approvals. The newest are dropped first, but never an approval that the quorum needs.
func (t Tally) withinCap(now statement.Time) Tally {
	var taps []Approval
	for _, a := range t.approvals {
		if a.Passkey && a.validAt(now) {
			taps = append(taps, a)
		}
	}

	over := len(taps) - t.doc.Roles[t.role].Passkeys
	for i := len(taps) - 1; i >= 0 && over > 0; i-- {
		fewer := t
		fewer.DropApprovals(func(a Approval) bool { return a == taps[i] })
		if fewer.filled(now) == t.filled(now) {
			t = fewer
			over--
		}
	}
	return t
}

// ExtraNeeds returns the approvals that are still missing when a hook requires more than the role's quorum.
func (t Tally) ExtraNeeds(more int, now statement.Time) []Need {
	people := t.withinCap(now).approversAt(now)
	left := more - max(0, len(people)-policy.Slots(t.parts))
	if left <= 0 {
		return nil
	}

	from := slices.DeleteFunc(t.doc.Approvers(t.role), func(p statement.Person) bool {
		return slices.Contains(people, p) || !t.doc.As(nil).Decides(p, t.role, now.Sub(t.requestedAt)) ||
			t.doc.MayBeSameUser(p, t.requester)
	})
	return []Need{{Count: left, From: from, Groups: t.directoryGroups(now.Sub(t.requestedAt), t.doc.Roles[t.role].ReviewQuorum()...)}}
}

// directoryGroups returns the SSO groups whose members may approve for the given parts of the quorum. Groups that are
// fallback approvers are included if the request is old enough for them to approve.
func (t Tally) directoryGroups(age statement.Seconds, parts ...policy.Part) []policy.Name {
	var names []policy.Name
	for _, part := range parts {
		names = append(names, part.From...)
	}

	for _, fallback := range t.doc.Roles[t.role].Fallback {
		if age >= fallback.After {
			names = append(names, fallback.From...)
		}
	}
	if groups := policy.DirectoryGroups(names); len(groups) > 0 {
		return groups
	}
	return nil
}

// HasExtra reports whether the number of approvers exceeds the role's quorum by at least extra.
func (t Tally) HasExtra(extra int, now statement.Time) bool {
	return extra == 0 || len(t.withinCap(now).approversAt(now)) >= policy.Slots(t.parts)+extra
}

// CanHaveExtra reports whether the role has enough approvers to give its usual approvals plus the given number of extra
// approvals. The size of an SSO group is unknown, so it is assumed to be large enough.
func (t Tally) CanHaveExtra(extra int) bool {
	others := slices.DeleteFunc(t.doc.Approvers(t.role), func(p statement.Person) bool { return t.doc.MayBeSameUser(p, t.requester) })
	return len(others) >= policy.Slots(t.parts)+extra || len(policy.DirectoryGroups(t.doc.Roles[t.role].ApproverNames())) > 0
}

// DropApprovals removes the approvals for which drop returns true. Brokers use it for validly signed approvals that
// must not count for a reason that only brokers know.
func (t *Tally) DropApprovals(drop func(Approval) bool) {
	t.approvals = lists.Drop(t.approvals, drop)
}
