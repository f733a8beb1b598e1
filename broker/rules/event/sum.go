package event

import (
	"crypto/sha256"

	"pim-ssh/broker/statement"
)

// NextSum extends the audit log's running hash by one leaf. Logs with the same hash are identical, and the hash of an
// empty log is zero.
func NextSum(before statement.Hash, leaf []byte) statement.Hash {
	h := sha256.New()
	h.Write(before[:])
	h.Write(leaf)
	return statement.Hash(h.Sum(nil))
}
