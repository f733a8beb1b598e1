package brokertest

import (
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// WithBlocker turns mallory, who has no rights, into a blocker.
func WithBlocker(doc *policy.Document) {
	doc.V = 6
	doc.Blockers = []statement.Person{"mallory"}
	doc.People["mallory"] = policy.PersonEntry{Keys: doc.People["mallory"].Keys}
}
