package server

import (
	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/policy"
)

// blockerRoutes are all that a blocker may read: who it is, and which subjects and keys a name stands for.
var blockerRoutes = []api.RouteName{api.RouteWhoami, api.RouteSubjectsOf, api.RouteProposals}

// checkBlockerRoute refuses a blocker's read of any other route.
func (e *signedRead) checkBlockerRoute(doc *policy.Document) error {
	if doc.Blocker(e.body.Person) && !e.isFor(blockerRoutes) {
		return broker.Refuse(broker.Denied, "blocker-only-blocks", e.body.Person)
	}
	return nil
}
