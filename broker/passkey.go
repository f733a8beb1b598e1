package broker

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// checkPasskey refuses a passkey's statement unless the policy lists the key for the person, and it was made on exactly
// the policy's page: browsers also let a subdomain, or another port, use the key.
func checkPasskey(doc *policy.Document, o statement.Opened) error {
	switch h, s := o.Body.Header(), o.Signers[0]; {
	case !h.SignIn.IsZero() || !doc.ListsPasskey(h.Person, s.Key):
		return Refuse(Denied, "key-foreign", h.Kind, h.Person, s.Key.Fingerprint())
	case policy.Page(s.Origin) != doc.Page:
		return Refuse(Denied, "passkey-other-page", s.Origin, string(doc.Page))
	}
	return nil
}

// filled returns how many slots of the quorum the approvals fill at a moment, with no more passkeys than the role
// takes. Any best matching of the other approvals can grow by one slot for each passkey, up to the best matching of all.
func (t Tally) filled(at statement.Time) int {
	all := policy.Filled(t.parts, t.approversAt(at), t.approvesPart(at))
	byPasskey := func(a Approval) bool { return a.Passkey }
	if !slices.ContainsFunc(t.approvals, byPasskey) {
		return all
	}
	t.approvals = slices.DeleteFunc(slices.Clone(t.approvals), byPasskey)
	return min(all, t.filled(at)+t.doc.Roles[t.role].Passkeys)
}
