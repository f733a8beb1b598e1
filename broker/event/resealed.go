package event

import (
	"pim-ssh/broker/statement"
)

// FactorsResealed: the leader sealed people's seeds again, to the brokers that the policy lists now. Like every check
// of a code, this is the leader's word. From rules 6 on.
type FactorsResealed struct {
	Header `json:",embed"`
	Seeds  []ResealedSeed `json:"seeds"` // sorted by person; 1 to MaxResealed
}

// ResealedSeed is the same seed and recovery codes in another age file.
type ResealedSeed struct {
	Person statement.Person `json:"person"`
	Was    statement.Hash   `json:"was"` // of the file that it replaces
	Sealed []byte           `json:"sealed"`
}

// MaxResealed is how many seeds one command seals again.
const MaxResealed = 32

// ResealRules is the version of the rules from which seeds follow a change of brokers.
const ResealRules = 6
