package lint

import (
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// UnpinnedKeys returns the operator keys whose earlier signatures need pinning, sorted. The next revision would not
// accept those signatures, because the key no longer belongs to an operator or now needs stronger MFA. Keys that have
// been pinned since are left out.
func UnpinnedKeys(chain policy.Chain, next *policy.Document) []statement.Key {
	weakest := map[statement.Key]statement.Signer{} // for each key, the weakest kind of signature that was accepted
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
