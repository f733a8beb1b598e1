package generate

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Blocker is the name of the user that AddBlocker adds.
const Blocker = "hr-hook"

// AddBlocker adds a user who, like an HR system, can block other users and do nothing else.
func AddBlocker(doc *policy.Document) {
	doc.Blockers = []statement.Person{Blocker}
	doc.People[Blocker] = policy.PersonEntry{Keys: []statement.Key{PlainKey(Blocker).Public}}
}
