package event

import (
	"crypto/sha256"

	"pim-ssh/broker/statement"
)

// NextSum is the sum of a log that goes on with a leaf: equal sums, equal logs. The sum of no events is zero.
func NextSum(before statement.Hash, leaf []byte) statement.Hash {
	h := sha256.New()
	h.Write(before[:])
	h.Write(leaf)
	return statement.Hash(h.Sum(nil))
}
