package lint

import (
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// UnpinnedKeys returns the current and former operator keys whose past signatures the next revision would no longer
// accept, sorted. That happens if the key no longer belongs to an operator, or if operators now need stronger MFA.
// Stewards should list (pin) such a key's genuine messages in the policy; see policy.Pin. Keys for which they have
// already done so are left out.
func UnpinnedKeys(chain policy.Chain, next *policy.Document) []statement.Key {
	// For each operator key, a signature with the weakest MFA that any revision has accepted from it.
	weakest := map[statement.Key]statement.Signer{}
	for _, span := range chain.Spans(1, policy.TopicAdmins, policy.TopicPins) {
		doc, _ := chain.At(span.Last)
		for key := range doc.Pins {
			delete(weakest, key)
		}
		for _, operator := range doc.Admins(statement.Operator) {
			for _, key := range doc.People[operator].Keys {
				s := statement.Signer{Key: key, Presence: key.SecurityKey(), Verified: doc.OperatorSecondFactor == policy.SecurityKey}
				if before, seen := weakest[key]; doc.OperatorSecondFactor.ShownBy(s) && (!seen || before.Verified) {
					weakest[key] = s
				}
			}
		}
	}

	maps.DeleteFunc(weakest, func(_ statement.Key, s statement.Signer) bool { return next.AcceptsOperator(s) })
	return slices.Sorted(maps.Keys(weakest))
}
