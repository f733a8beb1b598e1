package server

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
)

// blockerRoutes are the only routes open to a blocker (an account that can only block users). They show the blocker's
// own identity, and each user's SSO subjects and keys.
var blockerRoutes = []string{"GET /v1/whoami", "GET /v1/subjects/{person}", "GET /v1/proposals"}

// checkBlockerRoute refuses the call if the caller is a blocker (an account that can only block users) and the route is
// not in blockerRoutes.
func (e *signedRead) checkBlockerRoute(doc *policy.Document) error {
	if doc.Blocker(e.body.Person) && !slices.Contains(blockerRoutes, e.pattern) {
		return broker.Refuse(broker.Denied, "blocker-only-blocks", e.body.Person)
	}
	return nil
}
