package server

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
)

// blockerRoutes are the only routes that a blocker may read. They show its own identity, and the subjects and keys that
// belong to a user.
var blockerRoutes = []string{"GET /v1/whoami", "GET /v1/subjects/{person}", "GET /v1/proposals"}

// checkBlockerRoute refuses a blocker's read of any other route.
func (e *signedRead) checkBlockerRoute(doc *policy.Document) error {
	if doc.Blocker(e.body.Person) && !slices.Contains(blockerRoutes, e.pattern) {
		return broker.Refuse(broker.Denied, "blocker-only-blocks", e.body.Person)
	}
	return nil
}
