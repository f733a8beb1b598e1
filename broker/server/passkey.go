package server

import (
	"slices"

	"pim-ssh/broker"
)

// passkeyRoutes are the only routes open to a session that a passkey signed. The mobile approval server holds that
// session's key, and must not gain an auditor's or operator's access through it.
var passkeyRoutes = []string{"GET /v1/whoami", "GET /v1/inbox", "GET /v1/requests", "GET /v1/requests/{id}",
	"GET /v1/grants", "GET /v1/grants/{id}", "GET /v1/unready/{id}", "GET /v1/hosts", "GET /v1/host-search",
	"GET /v1/earlier/{id}", "GET /v1/early-ends",
	"GET /v1/activity/{id}"} // for passkey sessions, this route returns only the reports that a grant has ended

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
