package fsm

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// tapCounts reports whether the policy still takes an approval by passkey: its key, its page, and any for the role.
func (a approval) tapCounts(doc *policy.Document, role statement.RoleName) bool {
	return doc.SignsOnPage(a.Person, a.passkey) && doc.Roles[role].Passkeys > 0
}

// passkeysLeft returns how many more approvals by passkey a request takes. It is negative after a revision has lowered
// the role's number.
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

// MaySeeByPasskey is MaySee for a session that a passkey signed. The page holds that session's key, so it sees only what
// the person asked for, decides or may revoke.
func MaySeeByPasskey(doc *policy.Document, r *Request, person statement.Person) bool {
	return Signer{Person: person}.Owns(r.Asker()) || broker.MayRevoke(doc, person, r.Body.Role)
}
