package broker

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// checkPasskey refuses a message that a passkey signed, unless the policy lists the passkey for that user and the
// origin is exactly the policy's mobile approval server. Browsers would also let a subdomain or another port use the
// passkey.
func checkPasskey(doc *policy.Document, o statement.Opened) error {
	h := o.Body.Header()
	s := o.Signers[0]
	switch {
	case !h.SignIn.IsZero() || !doc.ListsPasskey(h.Person, s.Key):
		return Refuse(Denied, "key-foreign", h.Kind, h.Person, s.Key.Fingerprint())
	case policy.Page(s.Origin) != doc.Page:
		return Refuse(Denied, "passkey-other-page", s.Origin, string(doc.Page))
	}
	return nil
}

// filled returns how many slots of the quorum the approvals fill at a given time, using no more passkeys than the role
// allows. It need not try each choice of passkeys: a maximum matching of the other approvals to slots can grow by one
// slot for each passkey, until it is as large as the maximum matching of all approvals.
func (t Tally) filled(at statement.Time) int {
	all := policy.Filled(t.parts, t.approversAt(at), t.approvesPart(at))
	byPasskey := func(a Approval) bool { return a.Passkey }
	if !slices.ContainsFunc(t.approvals, byPasskey) {
		return all
	}
	t.approvals = slices.DeleteFunc(slices.Clone(t.approvals), byPasskey) // t is a copy
	withoutPasskeys := t.filled(at)
	return min(all, withoutPasskeys+t.doc.Roles[t.role].Passkeys)
}
