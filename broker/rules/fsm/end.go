package fsm

import (
	"cmp"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// MaySee reports whether a user may see a request and its grant. They may if MaySeeActivity allows it or if they could
// revoke the grant. Nobody else learns that the request exists.
func MaySee(doc *policy.Document, r *Request, who Signer) bool {
	return MaySeeActivity(doc, r.Requester(), r.Body.Role, who) || broker.MayRevoke(doc.As(who.SignIn), who.Person, r.Body.Role)
}

// MaySeeActivity reports whether a user may see what was done under a grant. This is allowed for the grant's holder,
// the role's current approvers, operators, auditors and stewards.
func MaySeeActivity(doc *policy.Document, holder Signer, role statement.RoleName, who Signer) bool {
	doc = doc.As(who.SignIn)
	person := who.Person
	return who.Owns(holder) || doc.Decides(person, role, policy.MaxWindow) ||
		doc.Operator(person) || doc.Auditor(person) || doc.Steward(person)
}

// endAccess handles a requester withdrawing a request, a holder returning a grant, or another user revoking one (see
// MayRevoke). It authorises the signer first, so that a refusal reveals nothing to anyone else.
func (t *transition) endAccess(e statement.End, p statement.Proof) error {
	if e.How == statement.Withdraw {
		return t.withdraw(e, p)
	}
	r, err := t.grantFor(broker.GrantID(e.Grant))
	if err != nil {
		return err
	}

	endedWith := func(of broker.GrantID) broker.Reason {
		return t.reasonFor(broker.Refuse(broker.Conflict, "ended-with-extended", of, e.Person))
	}
	if e.How == statement.Return {
		if !t.signer.Owns(r.Requester()) {
			return broker.Refuse(broker.Denied, "return-not-holder", r.Body.Person, e.Grant)
		}
		if err := t.checkEndable(r, e.How); err != nil {
			return err
		}
		t.addEvent(&event.GrantReturned{Grant: r.Grant.ID, Person: e.Person, Proof: p})
		t.endExtensions(r.Grant.ID, e.Person, endedWith)
		return nil
	}

	if !broker.MayRevoke(t.chain.Current(), e.Person, r.Body.Role) {
		return broker.Refuse(broker.Denied, "revoke-not-allowed", e.Person, e.Grant, r.Body.Role)
	}
	if err := t.checkEndable(r, e.How); err != nil {
		return err
	}
	t.addEvent(&event.GrantRevoked{Grant: r.Grant.ID, Person: e.Person, Why: broker.Reason{Text: e.Reason}, Proof: &p})
	t.endExtensions(r.Grant.ID, e.Person, endedWith)
	return nil
}

// endExtensions recursively ends the extensions of a grant that was ended early. Otherwise the access would come back
// at the grant's original end time.
func (t *transition) endExtensions(of broker.GrantID, by statement.Person, reason func(broker.GrantID) broker.Reason) {
	for _, r := range t.extensionsOf(of) {
		t.endRequest(r, by, reason(of))
		if r.live(t.now) {
			t.endExtensions(r.Grant.ID, by, reason)
		}
	}
}

// extensionsOf returns the open requests that extend a grant, sorted by ID. It builds an index on first use, because
// adopting a revision calls it for every grant.
func (t *transition) extensionsOf(id broker.GrantID) []*Request {
	if t.extensions == nil {
		t.extensions = map[string][]*Request{}
		for stem := range t.state.open {
			r := t.state.requests[stem]
			t.extensions[r.Body.Extends] = append(t.extensions[r.Body.Extends], r)
		}
	}
	found := t.extensions[string(id)]
	slices.SortFunc(found, func(a, b *Request) int { return cmp.Compare(a.ID, b.ID) })
	return found
}

// endRequest ends a pending request or a live grant, unless this command has already ended it.
func (t *transition) endRequest(r *Request, by statement.Person, why broker.Reason) {
	switch {
	case t.isEnded[r]:
	case r.live(t.now):
		t.addEvent(&event.GrantRevoked{Grant: r.Grant.ID, Person: by, Why: why})
	case r.StateAt(t.now) == broker.StatePending:
		t.addEvent(&event.RequestExpired{Request: r.ID, Why: why})
	default:
		return // The request or grant has already expired. Do not mark it as ended, because a Tick must still log the expiry.
	}
	t.isEnded[r] = true
}

func (t *transition) withdraw(e statement.End, p statement.Proof) error {
	r, err := t.requestFor(broker.RequestID(e.Request))
	if err != nil {
		return err
	}
	if !t.signer.Owns(r.Requester()) {
		return broker.Refuse(broker.Denied, "withdraw-not-asker", r.Body.Person, e.Request)
	}
	if err := t.checkPending(r); err != nil {
		return err
	}
	t.addEvent(&event.RequestWithdrawn{Request: r.ID, Person: e.Person, Proof: p})
	return nil
}

// issueCertificate handles a grant holder's request for a certificate for an additional key.
func (t *transition) issueCertificate(c statement.Certificate, p statement.Proof) error {
	r, err := t.grantFor(broker.GrantID(c.Grant))
	if err != nil {
		return err
	}
	if !t.signer.Owns(r.Requester()) {
		return broker.Refuse(broker.Denied, "certificate-not-holder", c.Person, c.Grant, r.Body.Person)
	}
	if err := t.checkLive(r); err != nil {
		return err
	}

	d := r.Dossier
	d.Certificates = append(slices.Clip(d.Certificates), p)
	if _, err := broker.Prove(t.chain, d); err != nil {
		return err
	}
	t.addEvent(&event.CertificateIssued{Grant: r.Grant.ID, Key: c.Key, Proof: &p})
	return nil
}

// grantFor looks up a grant. If the signer may not see the grant, it returns the same error as for a missing grant.
func (t *transition) grantFor(id broker.GrantID) (*Request, error) {
	r, filed := t.state.requests[id.Stem()]
	if !filed || r.Grant == nil || !MaySee(t.chain.Current(), r, t.signer) {
		return nil, broker.Refuse(broker.Missing, "grant-missing", id)
	}
	return r, nil
}

// checkLive refuses to change a grant that is over, and says how it ended.
func (t *transition) checkLive(r *Request) error {
	id := r.Grant.ID
	switch phase := r.Grant.Phase(t.now); phase {
	case broker.PhaseWaiting, broker.PhaseActive:
		return nil
	case broker.PhaseLapsed:
		return broker.Refuse(broker.Expired, "grant-lapsed-before", id, r.Grant.Until, r.Body.Role)
	default:
		return broker.Refuse(broker.Conflict, "grant-ended-before", id, phase)
	}
}
