package event

import (
	"pim-ssh/broker/statement"
)

// FactorsResealed records that the leader re-encrypted users' TOTP seeds for the brokers in the current policy. As with
// every TOTP check, the leader is trusted to have done so correctly. This event needs rules version 6.
type FactorsResealed struct {
	Header `json:",embed"`
	Seeds  []ResealedSeed `json:"seeds"` // between 1 and MaxResealed seeds, sorted by user
}

// ResealedSeed is a user's unchanged TOTP seed and recovery codes, encrypted into a new age file.
type ResealedSeed struct {
	Person statement.Person `json:"person"`
	Was    statement.Hash   `json:"was"` // hash of the old encrypted seed, which is being replaced
	Sealed []byte           `json:"sealed"`
}

// MaxResealed is the maximum number of seeds that one command re-encrypts.
const MaxResealed = 32
