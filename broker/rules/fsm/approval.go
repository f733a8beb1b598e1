package fsm

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// approval records who made a decision and when it expires. The embedded SignIn field is left nil here, because the
// meaning of an SSO token depends on the current policy. State.approvalsOf fills that field in when it is needed.
type approval struct {
	broker.Approval
	signedIn bool
	passkey  statement.Signer // zero unless a passkey signed
}

func approvalIn(p statement.Proof) approval {
	d := bodyOf[statement.Decision](p)
	passkey := event.PasskeyOf(p)
	return approval{broker.Approval{Decision: p.Hash(), Person: d.Person, Created: d.Created, Until: d.NotAfter,
		Passkey: passkey.ByPasskey()}, !d.SignIn.IsZero(), passkey}
}

// approvalsOf returns a request's approvals, with their ID tokens interpreted under the current policy. It omits
// approvals whose SSO login or passkey is no longer valid.
func (s *State) approvalsOf(r *Request) []broker.Approval {
	all := make([]broker.Approval, 0, len(r.approvals))
	for i, a := range r.approvals {
		if a.Passkey && !a.tapCounts(s.chain.Current(), r.Body.Role) {
			continue
		}
		if a.signedIn {
			signer, counts := SignerOf(s.chain.Current(), r.Dossier.Decisions[i])
			a.SignIn = signer.SignIn
			if !counts {
				continue
			}
		}
		all = append(all, a.Approval)
	}
	return all
}

func approverOf(a broker.Approval) Signer { return Signer{a.Person, a.SignIn} }

// dropApprovals removes from all pending requests the approvals for which drop returns true. Hosts need not be told,
// because they have not seen these requests yet.
func (s *State) dropApprovals(drop func(a broker.Approval, decision statement.Proof) bool) {
	for stem := range s.open {
		if s.requests[stem].StateAt(s.now) != broker.StatePending {
			continue
		}
		for _, a := range s.approvalsOf(s.requests[stem]) {
			r := s.requests[stem]
			at := slices.IndexFunc(r.approvals, func(filed approval) bool { return filed.Decision == a.Decision })
			if drop(a, r.Dossier.Decisions[at]) {
				s.changeRequest(stem, func(r *Request) { s.dropApproval(r, at) })
			}
		}
	}
}

func (s *State) dropApproval(r *Request, at int) {
	r.approvals = slices.Delete(slices.Clone(r.approvals), at, at+1)
	r.Dossier.Decisions = slices.Delete(slices.Clone(r.Dossier.Decisions), at, at+1)
	s.updateSignInsEnd(r)
	s.updateWindowOver(r)
}

// lacksCode returns a function that reports whether a decision is invalid because it came without a TOTP code and the
// role now requires one. Only brokers can check this.
func (s *State) lacksCode(doc *policy.Document, r *Request) func(decision statement.Hash) bool {
	demanded := doc.Roles[r.Body.Role].Factors.Approve == policy.TOTP
	return func(decision statement.Hash) bool { return demanded && !slices.Contains(r.ApprovedWithCode, decision) }
}

// dropWithoutCode removes approvals from a checked grant proof if they came without a TOTP code that the role requires.
//
// The argument "now" lists the decisions that arrived in the current command. Those are always kept: their codes have
// just been checked, but the state does not show that yet.
func (t *transition) dropWithoutCode(r *Request, checked *broker.CheckedDossier, now ...statement.Hash) {
	lacksCode := t.state.lacksCode(t.chain.Current(), r)
	checked.DropApprovals(func(a broker.Approval) bool {
		return lacksCode(a.Decision) && !slices.Contains(now, a.Decision)
	})
}

// hasDecided reports whether the approver already has a valid decision on the request.
//
// After a policy change, a request may have more passkey approvals than its role allows. Passkey approvals are then
// ignored here, so that their authors can approve again with an SSH key.
func (s *State) hasDecided(r *Request, approver Signer, now statement.Time) bool {
	lacksCode := s.lacksCode(s.chain.Current(), r)
	return slices.ContainsFunc(s.decisionsOf(r, approver), func(d broker.Approval) bool {
		return now <= d.Until && !lacksCode(d.Decision) && (!d.Passkey || s.passkeysLeft(r, now) >= 0)
	})
}

// decisionsOf returns the approver's earlier decisions on a request, including any made under another user name.
//
// A key that the policy lists may have more rights than an SSO login alone. So if the approver now signs with such a
// key, their SSO-only decisions are left out, which lets them decide again.
func (s *State) decisionsOf(r *Request, approver Signer) []broker.Approval {
	return slices.DeleteFunc(s.approvalsOf(r), func(d broker.Approval) bool {
		return !approver.mayBe(approverOf(d)) || (approver.Listed() && !approverOf(d).Listed())
	})
}

// fileDecision handles an approval or denial. The approval that completes the quorum opens the grant.
func (t *transition) fileDecision(d statement.Decision, o statement.Opened, p statement.Proof) error {
	id := broker.StemOf(d.Request).Request()
	r, err := t.requestFor(id)
	if err != nil {
		return err
	}
	if t.signer.mayBe(r.Requester()) {
		return broker.Refuse(broker.Denied, "decision-own")
	}
	if err := t.checkDecider(r, d); err != nil {
		return err
	}
	if err := t.checkApproval(r, d, o); err != nil {
		return err
	}

	t.addEvent(&event.DecisionFiled{Request: id, Person: d.Person, Verdict: d.Verdict, Checks: t.checks, Proof: p})
	if d.Verdict != statement.Approve {
		t.addEvent(&event.RequestDenied{Request: id, Person: d.Person})
		return nil
	}

	dossier := r.Dossier
	dossier.Decisions = append(slices.Clip(dossier.Decisions), p)
	checked, err := broker.CheckDossier(t.chain, dossier)
	if err != nil {
		return err
	}

	if !t.quorumFilled(r, checked, o.Hash) {
		return t.checkHookDemand(checked)
	}
	t.addEvent(&event.RequestApproved{Request: id})
	return t.openGrant(checked, dossier, o.Hash)
}

// checkDecider refuses a user who cannot decide a request now. From rules version 8, whoever could revoke the grant can deny
// the request, even after approving it.
func (t *transition) checkDecider(r *Request, d statement.Decision) error {
	if t.rules >= feature.DenialsByRevokers && d.Verdict == statement.Deny && broker.MayRevoke(t.chain.Current(), d.Person, r.Body.Role) {
		return t.checkPending(r)
	}

	if err := broker.CheckApprover(t.chain.Current(), r.Body, d.Person, d.Created); err != nil {
		return err
	}
	if err := t.checkPending(r); err != nil {
		return err
	}

	if t.state.hasDecided(r, t.signer, t.now) {
		return broker.Refuse(broker.Conflict, "decision-filed", d.Person, r.ID)
	}
	if len(t.state.decisionsOf(r, t.signer)) >= maxApprovalsOfOne {
		return broker.Refuse(broker.Conflict, "decisions-filed", d.Person, r.ID, maxApprovalsOfOne)
	}
	return nil
}

// quorumFilled reports whether a request's decisions, including the new one, satisfy its quorum and any extra approvals
// that hooks require.
func (t *transition) quorumFilled(r *Request, checked broker.CheckedDossier, taken statement.Hash) bool {
	t.dropWithoutCode(r, &checked, taken)
	return checked.Missing() == 0 && checked.HasExtra(max(r.ExtraApprovals, t.checks.ExtraApprovals()), t.now)
}

// checkApproval refuses an approval that would not count, so that the approver learns the reason at once.
func (t *transition) checkApproval(r *Request, d statement.Decision, o statement.Opened) error {
	role := t.chain.Current().Roles[r.Body.Role]
	if d.Verdict != statement.Approve {
		return nil
	}

	if err := broker.CheckApproval(role, r.Body, d, o, t.signer.SignIn); err != nil {
		return err
	}
	if o.Signers[0].ByPasskey() && t.state.passkeysLeft(r, t.now) <= 0 {
		return broker.Refuse(broker.Denied, "passkeys-used-up", r.ID, r.Body.Role, role.Passkeys)
	}

	if err := t.checkConditions(r.Body.Role, role); err != nil {
		return err
	}
	if err := t.checkCode(role.Factors.Approve, role.Factors.Fresh, d.Person, d.Code); err != nil {
		return err
	}
	return t.checkHook(r.Body.Role, role)
}

// maxApprovalsOfOne limits how often one user may approve the same request. A user can approve again whenever their
// previous approval has expired. The limit is needed because expired approvals stay in the grant proof, which is
// verified again for each new decision.
const maxApprovalsOfOne = 10
