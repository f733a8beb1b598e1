// Package api defines the broker's HTTP API: the table of routes, the response types, TLS with pinned keys on both
// sides, the HTTP client, and the reader for watch streams.
//
// Package server authenticates and answers callers, and package broker makes the decisions. The convenience fields of a
// view are reported by the broker and are unverified. Before a user signs anything, a client must show them the content
// of a grant proof (broker.Dossier) that the client has verified itself.
//
// Read routes.go first: it lists every route and who may call it. Then read view.go; the frames of a stream are in
// broker/watch. client.go and watch.go are the calling side.
package api
