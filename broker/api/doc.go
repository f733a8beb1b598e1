// Package api defines the broker's HTTP API: the table of routes, the response types, the HTTP client, and the reader
// for watch streams.
//
// It also sets up TLS, in which the caller checks the broker's exact public key. Hosts and brokers identify themselves
// by their TLS keys, and users by signed requests. Only two files in this package connect to a broker without checking
// its key in the TLS handshake. unpinned.go fetches signed policies, which verify themselves, and setup.go meets a new
// broker, whose answer it checks against a join code.
//
// Package server authenticates and answers callers, and package broker makes the decisions.
//
// Response types such as RequestView have both signed messages and unsigned fields. The unsigned fields are the
// broker's unverified claims. So before a user signs anything, a client must verify the grant proof (broker.Dossier)
// itself, and show the user what that proof says.
//
// Read routes.go first: it lists the HTTP routes that a broker serves once it has a policy, and who may call them. Then
// read view.go; the frames of a stream are in broker/protocol/watch. client.go and watch.go are the calling side,
// together with package auditquery.
package api
