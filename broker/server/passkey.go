package server

import (
	"slices"

	"pim-ssh/broker"
)

// passkeyRoutes are the only routes that can be used after a login with a passkey. In such a session, the mobile
// approval server holds the key that signs API calls. That server must not gain the rights of an auditor or operator
// who logs in.
var passkeyRoutes = []string{"GET /v1/whoami", "GET /v1/inbox", "GET /v1/requests", "GET /v1/requests/{id}",
	"GET /v1/grants", "GET /v1/grants/{id}", "GET /v1/unready/{id}", "GET /v1/hosts", "GET /v1/host-search",
	"GET /v1/earlier/{id}", "GET /v1/early-ends",
	"GET /v1/activity/{id}"} // with a passkey, shows only that hosts have ended a grant, not what the user did

// byPasskey reports whether the API call belongs to a session that the user opened with a passkey.
func (e *signedRead) byPasskey() bool { return e.session != nil && e.session.Signers[0].ByPasskey() }

// checkPasskeyRoute refuses any route that is not in passkeyRoutes.
func (e *signedRead) checkPasskeyRoute() error {
	if slices.Contains(passkeyRoutes, e.pattern) {
		return nil
	}
	return broker.Refusef(broker.Denied, "use the pim-ssh command with your SSH key instead",
		"a passkey can only be used to read requests, grants and hosts")
}
