package fsm

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// recheckRequests checks all live grants, pending requests and pool hosts against the newly adopted policy.
func (t *transition) recheckRequests(by statement.Hash) {
	stems := lists.SortedKeys(t.state.requests)
	// Check the requests in order of submission, so that each grant comes before its extensions. If this revision
	// revokes a grant, the grant's pending extension is then ended before it can be approved.
	if t.rules >= feature.EndingExtensions {
		slices.SortFunc(stems, func(a, b broker.Stem) int { return compareByIndex(*t.state.requests[a], *t.state.requests[b]) })
	}

	for _, stem := range stems {
		r := t.state.requests[stem]
		switch {
		case t.isEnded[r]:
		case r.live(t.now):
			t.recheckGrant(r)
		case r.StateAt(t.now) == broker.StatePending:
			t.recheckPending(r, by)
		}
	}
	t.recheckPools()
}

// recheckGrant checks a live grant against a new policy, and revokes the grant if the policy no longer allows it.
//
// The policy may instead just shorten the grant. If the grant then ends before a pending extension would start, that
// extension is ended, because an extension must not leave a gap.
func (t *transition) recheckGrant(r *Request) {
	g, err := broker.Prove(t.chain, r.Dossier)
	if err != nil {
		t.revokeByPolicy(r, err, broker.ProposerChecks{})
		return
	}
	for _, next := range t.extensionsOf(g.ID) {
		if t.rules >= feature.EndingExtensions && next.Grant == nil && next.Body.At > g.Until {
			t.endRequest(next, "", t.reasonFor(broker.Refuse(broker.Invalid, "extension-with-gap", g.ID, g.Until, g.Role)))
		}
	}
}

// revokeByPolicy revokes a grant that a new revision disallows, or that fails the check at its scheduled start.
func (t *transition) revokeByPolicy(r *Request, cause error, checks broker.ProposerChecks) {
	t.addEvent(&event.GrantRevoked{Grant: r.Grant.ID, Why: t.reasonFor(cause), Checks: checks})
	if t.rules < feature.EndingExtensions {
		return
	}
	t.isEnded[r] = true
	t.endExtensions(r.Grant.ID, "", func(of broker.GrantID) broker.Reason {
		return t.reasonFor(broker.Refuse(broker.Conflict, "grant-ended-before", of, broker.PhaseRevoked))
	})
}

// needsProposerChecks reports whether granting a role depends on checks that only the Raft leader can make: of the
// source network, the time of day, a hook, or approvers' TOTP codes. The requester's TOTP code needs no new check,
// because the state remembers whether it was given.
func needsProposerChecks(role policy.Role) bool {
	return len(role.Networks) > 0 || role.Hours != nil || role.Hook != nil || role.Factors.Approve == policy.TOTP
}

// recheckPending checks a pending request against the new policy. It ends the request if the policy no longer allows
// it, and grants it if it now has enough approvals.
//
// The request stays pending if its role has conditions that only the leader can check, such as networks, hours or a
// hook. The leader has not checked them under the new policy. To trigger that check, someone must approve the request
// once more, or the user must request the role again.
func (t *transition) recheckPending(r *Request, by statement.Hash) {
	checked, err := broker.CheckDossier(t.chain, r.Dossier)
	// End the request for good, so that undoing the revision does not bring the request back.
	if err != nil && t.rules >= feature.ExpiringDisallowed {
		t.addEvent(&event.RequestExpired{Request: r.ID, Why: t.reasonFor(err)})
	}
	if err != nil || needsProposerChecks(checked.Role) || checked.Missing() > 0 ||
		!checked.HasExtra(r.ExtraApprovals, t.now) || t.now >= t.chain.Current().Expires {
		return
	}
	before := len(t.events)
	t.addEvent(&event.RequestApproved{Request: r.ID})
	if err := t.openGrant(checked, r.Dossier, by); err != nil {
		t.events = t.events[:before]
	}
}
