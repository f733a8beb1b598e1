package fsm

import (
	"cmp"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// review is a grant that awaits review. It has its own copy of the holder's SSO login, because the grant's Request may
// be deleted before anyone reviews the grant.
type review struct {
	broker.Review `json:",embed"`
	SignIn        *policy.SignIn `json:"sign_in,omitzero"` // the holder's SSO login, without groups
}

func (r review) holder() Signer { return Signer{r.Person, r.SignIn} }

func (r review) allows(doc *policy.Document, reviewer Signer) bool {
	if reviewer.Owns(r.holder()) {
		return isOnlyReviewer(doc.As(reviewer.SignIn), r.Review, reviewer.Person)
	}
	return !reviewer.mayBe(r.holder()) && !r.mayBeHeldBy(doc, reviewer.Person) &&
		MayReview(doc.As(reviewer.SignIn), r.Review, reviewer.Person)
}

// mayBeHeldBy reports whether person may be the grant's holder under another name. That includes an SSO user who was
// added to the policy after the grant.
func (r review) mayBeHeldBy(doc *policy.Document, person statement.Person) bool {
	if r.SignIn != nil && doc.V >= policy.SSOVersion {
		if owner, _ := doc.SubjectOwner(r.SignIn.Issuer, r.SignIn.Subject); owner == person {
			return true
		}
	}
	return person != r.Person && doc.MayBeSameUser(person, r.Person)
}

func (s *State) sortedReviews() []review {
	return slices.SortedFunc(maps.Values(s.reviews), func(a, b review) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Grant, b.Grant))
	})
}

// Reviews returns the emergency grants that wait for a review, the oldest first.
func (s *State) Reviews() (all []broker.Review) {
	for _, r := range s.sortedReviews() {
		all = append(all, r.Review)
	}
	return all
}

// MayReview reports whether a grant awaits review and reviewer is allowed to review it.
func (s *State) MayReview(doc *policy.Document, id broker.GrantID, reviewer Signer) bool {
	r, open := s.reviews[id]
	return open && r.allows(doc, reviewer)
}

// personRole is the key of State.renewals and State.rejections.
type personRole struct {
	person statement.Person
	role   statement.RoleName
}

// Renewals returns users' open requests to stay eligible for a role for longer, oldest first. Such a request is open
// until a policy revision extends or removes the eligibility.
func (s *State) Renewals() []broker.Renewal {
	return slices.SortedFunc(maps.Values(s.renewals), func(a, b broker.Renewal) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Person, b.Person), cmp.Compare(a.Role, b.Role))
	})
}

// checkOpenReviews refuses another emergency grant if the user already has MaxOpen that await review, because each
// stays in the state until it is reviewed.
func (t *transition) checkOpenReviews(role policy.Role) error {
	if !role.Emergency {
		return nil
	}
	open := t.state.openReviews(t.signer, false)
	if open < MaxOpen {
		return nil
	}
	return broker.Refuse(broker.Conflict, "reviews-too-many", open, t.signer.Person)
}

// openReviews counts a user's grants that await review. If ofAlerts is true, it counts those that need a review because
// of an alert. Otherwise it counts emergency grants. The counts are separate so that alerts cannot use up the user's
// limit on unreviewed emergency grants, which would lock the user out of emergency roles.
func (s *State) openReviews(who Signer, ofAlerts bool) (open int) {
	for _, r := range s.reviews {
		if r.holder().Holder() == who.Holder() && (r.Alert != "") == ofAlerts {
			open++
		}
	}
	return open
}

// reviewGrant decides whether a person may review an emergency grant.
func (t *transition) reviewGrant(b statement.Review, p statement.Proof) error {
	r, open := t.state.reviews[broker.GrantID(b.Grant)]
	if open && t.signer.Owns(r.holder()) {
		if t.rules >= feature.OwnReviews && r.allows(t.chain.Current(), t.signer) {
			t.addEvent(&event.GrantReviewed{Grant: r.Grant, Person: b.Person, Own: true, Proof: p})
			return nil
		}
		return broker.Refuse(broker.Denied, "review-own")
	}

	if doc := t.chain.Current(); open && r.mayBeHeldBy(doc, b.Person) && isReviewer(doc, r.Review, b.Person) {
		return broker.Refuse(broker.Denied, "same-user", b.Person, r.Person)
	}
	if !open || !r.allows(t.chain.Current(), t.signer) {
		missing := broker.Refuse(broker.Missing, "review-missing", b.Grant)
		return cmp.Or(t.requireAdmin(missing, statement.Auditor), error(missing))
	}

	t.addEvent(&event.GrantReviewed{Grant: r.Grant, Person: b.Person, Proof: p})
	return nil
}

// requestRenewal handles a user's request that the stewards extend their eligibility for a role.
func (t *transition) requestRenewal(b statement.Renewal, p statement.Proof) error {
	doc := t.chain.Current()
	ends := EligibleUntil(doc, b.Person, b.Role)
	switch {
	case !doc.Eligible(b.Person, b.Role):
		return broker.Refuse(broker.Missing, "not-eligible", b.Person, b.Role)
	case ends == 0:
		return broker.Refuse(broker.Conflict, "eligible-for-ever", b.Person, b.Role)
	case b.Until <= ends:
		return broker.Refuse(broker.Conflict, "eligible-until", b.Person, b.Role, ends)
	}
	t.addEvent(&event.RenewalAsked{Person: b.Person, Role: b.Role, Until: b.Until, Proof: p})
	return nil
}

// dropAnsweredRenewals deletes the requests for longer eligibility that the new policy has settled: the user is now
// eligible for long enough, or is no longer eligible at all.
func (s *State) dropAnsweredRenewals() {
	doc := s.chain.Current()
	for key, r := range s.renewals {
		ends := EligibleUntil(doc, r.Person, r.Role)
		if ends == 0 || ends >= r.Until || !doc.Eligible(r.Person, r.Role) {
			delete(s.renewals, key)
		}
	}
}

// reviewEligibility logs a reviewer's answer. See rejection for its effect.
func (t *transition) reviewEligibility(a statement.Attestation, p statement.Proof) error {
	doc := t.chain.Current()
	if !doc.ReviewsEligibility(a.Person, a.Role) {
		return broker.Refuse(broker.Denied, "attestation-not-reviewer", a.Person, a.Role)
	}
	for _, person := range a.People {
		if person == a.Person && a.Keep {
			return broker.Refuse(broker.Denied, "attestation-own")
		}
		if doc.Eligible(person, a.Role) {
			continue
		}
		// The state does not remember who has used a role, so accept anyone who could be in one of its SSO groups.
		if t.rules < feature.SSOReviews || len(doc.PossibleGroups(person, doc.Roles[a.Role].AskerNames())) == 0 {
			return broker.Refuse(broker.Missing, "not-eligible", person, a.Role)
		}
		if a.Keep && doc.MayBeSameUser(a.Person, person) {
			return broker.Refuse(broker.Denied, "same-user", a.Person, person)
		}
	}

	t.addEvent(&event.EligibilityReviewed{Person: a.Person, Proof: p})
	t.endRejected(a)
	return nil
}

// MayReview reports whether a user may review an emergency grant. Auditors and the role's approvers may review, but
// nobody may review their own grant if another reviewer exists.
//
// The caller must first apply the user's SSO login to doc, with Document.As.
func MayReview(doc *policy.Document, r broker.Review, person statement.Person) bool {
	if doc.MayBeSameUser(person, r.Person) {
		return isOnlyReviewer(doc, r, person)
	}
	return isReviewer(doc, r, person)
}

// isAboutApproval reports whether the review was triggered by an alert about how the grant was approved, such as a
// suspiciously fast approval. Only auditors may do such a review, because it concerns the approvers' own conduct.
func isAboutApproval(r broker.Review) bool {
	return r.Alert == policy.FastApproval || r.Alert == policy.SamePair
}

func isReviewer(doc *policy.Document, r broker.Review, person statement.Person) bool {
	return doc.Auditor(person) || (!isAboutApproval(r) && doc.Decides(person, r.Role, policy.MaxWindow))
}

// isOnlyReviewer reports whether a user may review their own grant. They may if they are an auditor, and there is
// nobody else who could review it.
func isOnlyReviewer(doc *policy.Document, r broker.Review, person statement.Person) bool {
	holder := []statement.Person{r.Person}
	hasOtherApprover := !isAboutApproval(r) && doc.NamesOther(holder, doc.Roles[r.Role].ApproverNames())
	return person == r.Person && doc.Auditor(person) && !hasOtherApprover && !doc.HasOtherAdmin(holder, statement.Auditor)
}

// EligibleUntil returns when the last of a user's eligibilities for a role ends. It returns zero if the user is
// eligible indefinitely or not at all.
func EligibleUntil(doc *policy.Document, person statement.Person, role statement.RoleName) statement.Time {
	last := statement.Time(0)
	for _, e := range doc.EligibilityOf(person, role) {
		if e.Until == 0 {
			return 0
		}
		last = max(last, e.Until)
	}
	return last
}
