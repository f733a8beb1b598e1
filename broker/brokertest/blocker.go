package brokertest

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// WithBlocker makes mallory a blocker: a user who can block other users' keys, and has no other rights.
func WithBlocker(doc *policy.Document) {
	doc.V = 6
	doc.Blockers = []statement.Person{"mallory"}
	doc.People["mallory"] = policy.PersonEntry{Keys: doc.People["mallory"].Keys}
}
