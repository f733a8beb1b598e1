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

// eligibleAt returns what makes the requester eligible at from, on any host, and when the last of it ends. Whoever is
// active in a role needs no other approval, but only for as long as they are active.
func eligibleAt(doc *policy.Document, a SignedRequest, from statement.Time) (eligibilities []policy.Eligibility,
	last statement.Time) {
	all := doc.EligibilityOf(a.Person, a.Role)
	if doc.Preapproved(a.Request) {
		all = doc.ActiveEligibilityOf(a.Person, a.Role)
	}
	for _, e := range all {
		if from < e.From || e.Until != 0 && from >= e.Until {
			continue
		}
		eligibilities = append(eligibilities, e)
		if last = max(last, e.Until); e.Until == 0 {
			last = Never
		}
	}
	return eligibilities, last
}

// eligibleSince is eligibleAt for the policy revisions from the requester's to the one before the current, as far as
// they limit the window: what a later revision adds is for later requests.
func eligibleSince(c policy.Chain, a SignedRequest, from statement.Time) (earlier [][]policy.Eligibility,
	last statement.Time) {
	last = Never
	for _, span := range c.Spans(a.Policy.Revision, policy.TopicRole(a.Role), policy.TopicUser(a.Person)) {
		if span.First == c.Ref().Revision {
			break
		}
		doc, _ := c.At(span.Last)
		if role := doc.Roles[a.Role]; len(role.Dated) == 0 && len(role.Active) == 0 {
			continue
		}
		eligibilities, until := eligibleAt(doc.As(a.SignedIn), a, from)
		if len(eligibilities) == 0 || unlessUnlimited(eligibilities) == nil {
			continue
		}
		last = min(last, until)
		if !slices.ContainsFunc(earlier,
			func(known []policy.Eligibility) bool { return sameEligibility(known, eligibilities) }) {
			earlier = append(earlier, eligibilities)
		}
	}
	return earlier, last
}

func sameEligibility(a, b []policy.Eligibility) bool {
	return slices.EqualFunc(a, b, func(x, y policy.Eligibility) bool { return reflect.DeepEqual(x, y) })
}

// unlessUnlimited returns the eligibilities, or nil when one of them holds for ever and on every host.
func unlessUnlimited(eligibilities []policy.Eligibility) []policy.Eligibility {
	if slices.ContainsFunc(eligibilities, func(e policy.Eligibility) bool { return e.Until == 0 && e.Hosts == nil }) {
		return nil
	}
	return eligibilities
}

// On returns the grant as it is on one host. Its window there ends with the person's eligibility there.
func (g Grant) On(h Host) Grant {
	g.Until = min(g.Until, eligibleUntilOn(g.Eligible, h, g.From))
	for _, eligibilities := range g.Earlier {
		g.Until = min(g.Until, eligibleUntilOn(eligibilities, h, g.From))
	}
	return g
}

// eligibleUntilOn returns when the last of the eligibilities ends that cover a host when the window begins; Never
// when none does.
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

// eligibleOn reports whether the person is eligible on this host when the window begins.
func (g Grant) eligibleOn(h Host) bool {
	return len(g.Eligible) == 0 || slices.ContainsFunc(g.Eligible,
		func(e policy.Eligibility) bool { return e.Covers(h.Name, h.Labels, g.From) })
}

// checkRoleDemands checks a request's reason and ticket, and the key that signed it, against what the role demands.
func checkRoleDemands(doc *policy.Document, role policy.Role, a SignedRequest) error {
	switch {
	case utf8.RuneCountInString(a.Reason) < role.ReasonLeast:
		return Refuse(Denied, "reason-too-short", utf8.RuneCountInString(a.Reason), a.Role, role.ReasonLeast)
	case !role.TicketFits(a.Ticket):
		return Refuse(Denied, "ticket-unfit", fmt.Sprintf("%.40s", a.Ticket), a.Role, role.Ticket)
	case doc.Preapproved(a.Request):
		return claims.CheckDemands(role, a.Role, policy.NoFactor, a.SignedIn, a.Created)
	case a.needsTouch(role) && !a.Signer.Presence:
		return Refuse(Denied, "touch-missing", a.Role)
	}
	asked := a.Created
	if role.NeedsNoApproval() { // nobody would notice a request that is dated back
		asked = a.EarliestStart()
	}
	if err := claims.CheckDemands(role, a.Role, role.Factors.Ask, a.SignedIn, asked); err != nil {
		return err
	}
	return mfa.CheckRequest(role.Factors.Ask, a.Signer, a.Role)
}

// needsTouch reports whether a security key must sign. A machine has none; its role has to say that it trusts the issuer.
func (a SignedRequest) needsTouch(role policy.Role) bool {
	return role.NeedsTouch() && (a.SignedIn == nil || !a.SignedIn.Machine)
}

// checkCertificateSigner checks the signature under a certificate statement against what opened its grant: somebody who
// stole a plain key must not add a key to a grant that a security key opened. Of unlisted keys only the one that asked
// may sign: else a provider, or another job of a machine, could join a grant after its approval.
func checkCertificateSigner(doc *policy.Document, a SignedRequest, o statement.Opened) error {
	if a.SignedIn.ProvidersWord() && o.Signers[0].Key == a.Signer.Key {
		return nil
	}
	if err := CheckSigner(doc, o); err != nil {
		if !o.Body.Header().SignIn.IsZero() {
			return Refuse(Denied, "certificate-other-sign-in", a.Stem().Grant(), a.Signer.Key.Fingerprint(), a.Role)
		}
		return err
	}
	role := doc.Roles[a.Role]
	if role.NeedsTouch() && !o.Signers[0].Presence && !doc.Preapproved(a.Request) {
		return Refuse(Denied, "touch-missing-again", a.Role)
	}
	if doc.V > 2 {
		return mfa.CheckMessage(doc.RequestFactor(a.Request), o)
	}
	return mfa.CheckMessage(role.Factors.Ask, o) // documents of version 2 demand it of active people too
}

// Never is later than every time that parses.
const Never statement.Time = 1 << 62
