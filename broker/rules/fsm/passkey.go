package fsm

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// tapCounts reports whether a passkey approval is still valid: the policy must list the passkey and its mobile approval
// server, and the role must allow passkeys.
func (a approval) tapCounts(doc *policy.Document, role statement.RoleName) bool {
	return doc.SignsOnPage(a.Person, a.passkey) && doc.Roles[role].Passkeys > 0
}

// passkeysLeft returns how many more passkey approvals a request may receive. It can be negative after a revision
// lowers the role's limit.
func (s *State) passkeysLeft(r *Request, now statement.Time) int {
	doc := s.chain.Current()
	left := doc.Roles[r.Body.Role].Passkeys
	lacksCode := s.lacksCode(doc, r)
	for _, a := range r.approvals {
		if a.Passkey && now <= a.Until && a.tapCounts(doc, r.Body.Role) && !lacksCode(a.Decision) &&
			broker.MayDecide(doc, r.Body, a.Person, a.Created) {
			left--
		}
	}
	return left
}

// blocksPasskey reports whether a block names a passkey, which brokers of release 0.2.0 cannot read.
func blocksPasskey(b statement.Block) bool {
	return slices.ContainsFunc(b.Keys, statement.Key.IsPasskey)
}

// MaySeeByPasskey is a stricter MaySee for a user who logged in with a passkey. The user sees only the requests that
// they made, can decide or may revoke. It is stricter because the mobile approval server holds the session key, and so
// can read whatever the user can.
func MaySeeByPasskey(doc *policy.Document, r *Request, person statement.Person) bool {
	return Signer{Person: person}.Owns(r.Requester()) || broker.MayRevoke(doc, person, r.Body.Role)
}
