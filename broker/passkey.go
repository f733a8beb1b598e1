package broker

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// checkPasskey checks a message that was signed with a passkey. The policy must list the passkey for that user, and the
// signature's web origin must be exactly the policy's mobile approval server. The browser's own check is not enough,
// because it also lets a subdomain or another port use the passkey.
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

// filled returns how many of the quorum's required approvals are present at the given time, counting no more passkey
// approvals than the role allows.
//
// There is no need to try every subset of the passkey approvals. Assigning approvers to the required approvals is a
// bipartite matching, which can always be grown by one approver at a time. So each allowed passkey adds one to the
// count without passkeys, until the count with all approvals is reached.
func (t Tally) filled(at statement.Time) int {
	all := policy.Filled(t.parts, t.approversAt(at), t.approvesPart(at))
	byPasskey := func(a Approval) bool { return a.Passkey }
	if !slices.ContainsFunc(t.approvals, byPasskey) {
		return all
	}
	t.approvals = slices.DeleteFunc(slices.Clone(t.approvals), byPasskey) // changes only this method's copy of t
	withoutPasskeys := t.filled(at)
	return min(all, withoutPasskeys+t.doc.Roles[t.role].Passkeys)
}
