package server

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
)

// blockerRoutes are all that a blocker may read: who it is, and which subjects and keys a name stands for.
var blockerRoutes = []string{"GET /v1/whoami", "GET /v1/subjects/{person}", "GET /v1/proposals"}

// checkBlockerRoute refuses a blocker's read of any other route.
func (e *signedRead) checkBlockerRoute(doc *policy.Document) error {
	if doc.Blocker(e.body.Person) && !slices.Contains(blockerRoutes, e.pattern) {
		return broker.Refuse(broker.Denied, "blocker-only-blocks", e.body.Person)
	}
	return nil
}
