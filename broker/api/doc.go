// Package api is the broker's HTTP API: the table of routes, the types of all answers, TLS with pinned keys for both
// sides, the client, and the reader of watch streams.
//
// Package server authenticates callers and answers them; package broker decides. A view's convenience fields are only the
// broker's word. Before a person signs, a client must show them the content of a dossier that the client itself
// verified.
//
// Read routes.go first: it has every route and who may call it. Then read view.go; broker/watch has the frames. client.go and
// watch.go are the calling side.
package api
