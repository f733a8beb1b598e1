// Package api defines the broker's HTTP API: the table of routes, the response types, the HTTP client, and the reader
// for watch streams. It also sets up TLS, in which each side checks the other's exact public key.
//
// Package server authenticates and answers callers, and package broker makes the decisions.
//
// Response types such as RequestView have both signed messages and unsigned fields. The unsigned fields are only what
// the broker claims. So before a user signs anything, a client must verify the grant proof (broker.Dossier) itself, and
// show the user what that proof says.
//
// Read routes.go first: it lists every route and who may call it. Then read view.go; the frames of a stream are in
// broker/watch. client.go and watch.go are the calling side.
package api
