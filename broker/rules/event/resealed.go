package event

import "pim-ssh/broker"

// FactorsResealed records that the leader re-encrypted users' TOTP seeds for the brokers in the current policy. As with
// every TOTP check, the leader is trusted to have done so correctly. This event needs rules version 6.
type FactorsResealed struct {
	Header `json:",embed"`
	Seeds  []broker.ResealedSeed `json:"seeds"` // between 1 and MaxResealed seeds, sorted by user
}

// MaxResealed is the maximum number of seeds that one command re-encrypts.
const MaxResealed = 32
