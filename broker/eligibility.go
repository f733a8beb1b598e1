package broker

import (
	"fmt"
	"reflect"
	"slices"
	"unicode/utf8"

	"pim-ssh/broker/idtoken/claims"
	"pim-ssh/broker/mfa"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// eligibleAt returns the requester's eligibilities that are valid on any host at the given time, and when the last of
// them ends. A preapproved request uses only the role's active assignments, so that its grant cannot outlast the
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

// eligibleSince applies eligibleAt to the earlier policy revisions, starting with the one that the request names. It
// returns the distinct results that limit the window, and the earliest of their ends. A revision that postpones the end
// of an eligibility therefore does not extend a window that the old end had cut short.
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

// eligibleUntilOn returns the latest end among the eligibilities that cover a host at the given time. If none covers
// the host, the result is Never. That is safe because the result only shortens windows, and LiveOn refuses a host for
// which the holder is not eligible.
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

// eligibleOn reports whether the holder is eligible on this host when the window begins. Prove leaves Eligible empty
// only if the eligibility is unlimited.
func (g Grant) eligibleOn(h Host) bool {
	return len(g.Eligible) == 0 || slices.ContainsFunc(g.Eligible,
		func(e policy.Eligibility) bool { return e.Covers(h.Name, h.Labels, g.From) })
}

// checkRoleRequirements checks a request's reason, ticket, SSO login and MFA against what the role requires.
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
	if role.NeedsNoApproval() { // there is no approver to notice a backdated request
		freshAt = req.EarliestStart()
	}
	if err := claims.CheckDemands(role, req.Role, role.Factors.Ask, req.SignedIn, freshAt); err != nil {
		return err
	}
	return mfa.CheckRequest(role.Factors.Ask, req.Signer, req.Role)
}

// needsTouch reports whether a security key must sign the request. A workload identity has no such key and is exempt;
// its role must trust the identity provider instead.
func (req SignedRequest) needsTouch(role policy.Role) bool {
	return role.NeedsTouch() && (req.SignedIn == nil || !req.SignedIn.Machine)
}

// checkCertificateSigner checks the signer of a message that adds a key to a grant. A stolen plain key must not be able
// to add a key to a grant that required a security key. The only unlisted key that may sign is the one that signed the
// request. Otherwise an identity provider, or another job of the same workload identity, could join an approved grant.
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
	return mfa.CheckMessage(role.Factors.Ask, o) // older policies require MFA of preapproved users too
}

// Never is later than any valid timestamp.
const Never statement.Time = 1 << 62
