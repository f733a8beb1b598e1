package server

import (
	"pim-ssh/broker"
	"pim-ssh/broker/api"
)

// passkeyRoutes are all that a session may read if a passkey signed it. The page holds that session's key, and must not
// get an auditor's or operator's view with it.
var passkeyRoutes = []api.RouteName{api.RouteWhoami, api.RouteInbox, api.RouteRequests, api.RouteRequest,
	api.RouteGrants, api.RouteGrant, api.RouteUnready, api.RouteHosts, api.RouteHostSearch,
	api.RouteEarlier, api.RouteEarlyEnds,
	api.RouteActivity} // only the reports of a grant's end

// byPasskey reports whether a passkey signed the read's session.
func (e *signedRead) byPasskey() bool { return e.session != nil && e.session.Signers[0].ByPasskey() }

// checkPasskeyRoute refuses a request for any other route than passkeyRoutes.
func (e *signedRead) checkPasskeyRoute() error {
	if e.isFor(passkeyRoutes) {
		return nil
	}
	return broker.Refusef(broker.Denied, "use the pim-ssh command with your SSH key instead",
		"a passkey can only be used to read requests, grants and hosts")
}
