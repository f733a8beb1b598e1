package broker

import (
	"fmt"
	"reflect"
	"slices"
	"unicode/utf8"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/protocol/mfa"
	"pim-ssh/broker/statement"
)

// eligibleAt returns the policy entries that make the requester eligible at the given time, on any host. It also
// returns the latest of their end times.
//
// If the request is preapproved, only the entries in the role's Active list count, so that the grant cannot outlast the
// preapproval.
func eligibleAt(doc *policy.Document, req SignedRequest, from statement.Time) (eligibilities []policy.Eligibility,
	last statement.Time) {
	all := doc.EligibilityOf(req.Person, req.Role)
	if doc.Preapproved(req.Request) {
		all = doc.ActiveEligibilityOf(req.Person, req.Role)
	}

	for _, e := range all {
		expired := e.Until != 0 && from >= e.Until
		if from < e.From || expired {
			continue
		}
		eligibilities = append(eligibilities, e)
		last = max(last, e.Until)
		if e.Until == 0 {
			last = Never
		}
	}
	return eligibilities, last
}

// eligibleSince returns the requester's eligibility entries under each past revision since the request was made. It
// skips a revision if the eligibility was unlimited, or the same as under a revision that is already included. The
// second result is the earliest time at which the eligibility ends under any of these revisions.
//
// This keeps a new revision from lengthening a grant. If a grant was cut short because the eligibility ended on Friday,
// it still ends on Friday after the stewards renew the eligibility.
func eligibleSince(c policy.Chain, req SignedRequest, from statement.Time) (earlier [][]policy.Eligibility,
	last statement.Time) {
	last = Never
	for _, span := range c.Spans(req.Policy.Revision, policy.TopicRole(req.Role), policy.TopicUser(req.Person)) {
		if span.First == c.Ref().Revision {
			break
		}
		doc, _ := c.At(span.Last)
		if role := doc.Roles[req.Role]; len(role.Dated) == 0 && len(role.Active) == 0 {
			continue
		}

		eligibilities, until := eligibleAt(doc.As(req.SignedIn), req, from)
		if len(eligibilities) == 0 || unlessUnlimited(eligibilities) == nil {
			continue
		}

		last = min(last, until)
		isSame := func(known []policy.Eligibility) bool { return sameEligibility(known, eligibilities) }
		if !slices.ContainsFunc(earlier, isSame) {
			earlier = append(earlier, eligibilities)
		}
	}
	return earlier, last
}

func sameEligibility(a, b []policy.Eligibility) bool {
	return slices.EqualFunc(a, b, func(x, y policy.Eligibility) bool { return reflect.DeepEqual(x, y) })
}

// unlessUnlimited returns the eligibilities, or nil if one of them never expires and covers every host.
func unlessUnlimited(eligibilities []policy.Eligibility) []policy.Eligibility {
	if slices.ContainsFunc(eligibilities, func(e policy.Eligibility) bool { return e.Until == 0 && e.Hosts == nil }) {
		return nil
	}
	return eligibilities
}

// On returns the grant as it applies to one host: the window ends no later than the holder's eligibility for that host.
func (g Grant) On(h Host) Grant {
	g.Until = min(g.Until, eligibleUntilOn(g.Eligible, h, g.From))
	for _, eligibilities := range g.Earlier {
		g.Until = min(g.Until, eligibleUntilOn(eligibilities, h, g.From))
	}
	return g
}

// eligibleUntilOn returns when the holder's eligibility for a host ends. It considers only the entries that cover the
// host at the given time.
//
// If there is no such entry, it returns Never. That is safe, because the result is used only to shorten a grant's
// window. Grant.LiveOn separately refuses a host for which the holder is not eligible.
func eligibleUntilOn(eligibilities []policy.Eligibility, h Host, from statement.Time) statement.Time {
	last := statement.Time(0)
	for _, e := range eligibilities {
		if !e.Covers(h.Name, h.Labels, from) {
			continue
		}
		if e.Until == 0 {
			return Never
		}
		last = max(last, e.Until)
	}
	if last == 0 {
		return Never
	}
	return last
}

// eligibleOn reports whether the holder is eligible on this host at the start of the grant's window. An empty
// g.Eligible means that the holder is eligible on every host, with no end date.
func (g Grant) eligibleOn(h Host) bool {
	return len(g.Eligible) == 0 || slices.ContainsFunc(g.Eligible,
		func(e policy.Eligibility) bool { return e.Covers(h.Name, h.Labels, g.From) })
}

// checkRoleRequirements checks that a request comes with everything that its role requires: a reason, a ticket, an SSO
// login and MFA.
func checkRoleRequirements(doc *policy.Document, role policy.Role, req SignedRequest) error {
	reasonLength := utf8.RuneCountInString(req.Reason)
	switch {
	case reasonLength < role.ReasonLeast:
		return Refuse(Denied, "reason-too-short", reasonLength, req.Role, role.ReasonLeast)
	case !role.TicketFits(req.Ticket):
		return Refuse(Denied, "ticket-unfit", fmt.Sprintf("%.40s", req.Ticket), req.Role, role.Ticket)
	case doc.Preapproved(req.Request):
		return claims.CheckDemands(role, req.Role, policy.NoFactor, req.SignedIn, req.Created)
	case req.needsTouch(role) && !req.Signer.Presence:
		return Refuse(Denied, "touch-missing", req.Role)
	}

	freshAt := req.Created
	// If the role needs no approval, the SSO login must still be recent when the access starts. The requester could
	// otherwise use an old login, by backdating the request and scheduling its start for later. There would be no
	// approver to notice.
	if role.NeedsNoApproval() {
		freshAt = req.EarliestStart()
	}
	if err := claims.CheckDemands(role, req.Role, role.Factors.Ask, req.SignedIn, freshAt); err != nil {
		return err
	}
	return mfa.CheckRequest(role.Factors.Ask, req.Signer, req.Role)
}

// needsTouch reports whether the request must be signed with a security key. A workload identity, such as a CI job, has
// no security key and is exempt. Its role must list the identity provider under "trusts" instead.
func (req SignedRequest) needsTouch(role policy.Role) bool {
	return role.NeedsTouch() && (req.SignedIn == nil || !req.SignedIn.Machine)
}

// checkCertificateSigner checks who signed a message that adds a key to a grant. There are two rules.
//
// If the request needed a security key, so does this message. Otherwise a stolen plain key could be used to join the
// grant.
//
// If the signing key is not listed in the policy, it must be the key that signed the request. Otherwise the identity
// provider, or another job of the same workload identity, could join an approved grant.
func checkCertificateSigner(doc *policy.Document, req SignedRequest, o statement.Opened) error {
	sameUnlistedKey := req.SignedIn.ProvidersWord() && o.Signers[0].Key == req.Signer.Key
	if sameUnlistedKey {
		return nil
	}

	if err := CheckSigner(doc, o); err != nil {
		if !o.Body.Header().SignIn.IsZero() {
			return Refuse(Denied, "certificate-other-sign-in", req.Stem().Grant(), req.Signer.Key.Fingerprint(), req.Role)
		}
		return err
	}

	role := doc.Roles[req.Role]
	if role.NeedsTouch() && !o.Signers[0].Presence && !doc.Preapproved(req.Request) {
		return Refuse(Denied, "touch-missing-again", req.Role)
	}
	if doc.V > 2 {
		return mfa.CheckMessage(doc.RequestFactor(req.Request), o)
	}
	return mfa.CheckMessage(role.Factors.Ask, o) // up to policy format version 2, preapproved users need MFA too
}

// Never is later than any valid timestamp.
const Never statement.Time = 1 << 62
