package fsm

import (
	"slices"

	"pim-ssh/broker/statement"
)

// maxOldSealed is the largest encrypted TOTP secret that release 0.7.0 accepts, in bytes.
const maxOldSealed = 16 << 10

// needsRules11 reports whether a message is too new for brokers of release 0.7.0, because of a field, or of a key that
// it names or is signed with. See needsRules7.
func needsRules11(o statement.Opened) bool {
	var keys []statement.Key
	switch b := o.Body.(type) {
	case statement.Block:
		keys = b.Keys
	case statement.Certificate:
		keys = append(keys, b.Key)
	case statement.Enrolment:
		if token, err := statement.Open(b.Token); err != nil || needsRules11(token) {
			return true
		}
		keys = b.HostKeys
	case statement.Factor:
		if len(b.Sealed) > maxOldSealed {
			return true
		}
	case statement.HostToken:
		if !b.Key.Is(statement.Ed25519) || b.Replaces != "" {
			return true
		}
	case statement.Removal:
		keys = append(keys, b.Identity)
	case statement.Report:
		keys = b.HostKeys
	case statement.Request:
		if b.Command.Input != "" {
			return true
		}
		keys = b.Keys
	}
	return slices.ContainsFunc(keys, statement.Key.IsNewType) ||
		slices.ContainsFunc(o.Signers, func(s statement.Signer) bool { return s.Key.IsNewType() })
}
