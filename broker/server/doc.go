// Package server is the broker's HTTP API, and the background work that follows committed events. It sits between the
// network and the cluster.
//
// It authenticates callers, decides what they may see, and enforces rate and size limits. It never accepts a request or
// approval itself: packages fsm and broker decide that, inside the cluster. It signs a grant's SSH certificates only
// for keys whose CertificateIssued event is committed. The holder gets them by reading the grant, or in the response to
// a request that is granted at once or to a message that adds a key.
//
// Read server.go first, which maps routes to handlers. Then:
//   - Accepting a call: listener.go (TLS on one port), connections.go (limits) and route.go (checks of method, query
//     and size).
//   - Access control: the table in api/routes.go. authenticate.go identifies the caller, and requests.go selects the
//     requests that they may see.
//   - Submitting a signed message: statements.go receives it, and forward.go passes it to the leader. There propose.go
//     takes it through signers.go, the rate limits in allowance.go, and checks.go for the checks outside the state
//     machine (allowed hours, totp.go, package hook).
//   - Streams: stream.go, then hoststream.go for hosts and personstream.go for users.
//   - Background work: sweep.go records expired grants and requests, providerkeys.go fetches the keys of identity
//     providers, and package publish writes the audit log files.
//
// The package does not import package cluster. It uses it through interfaces such as Cluster, Peer and Member.
package server
