// Package server is everything of a broker between the network and the cluster: it serves the HTTP API, and does the
// background work that follows from committed events.
//
// It decides who is calling, what they may see, and how much of the broker one caller may use. It does not decide
// what a statement means: package broker does, inside the cluster. It signs certificates when a grant's holder reads
// the grant, and only for keys whose CertificateIssued event is committed.
//
// Where things are:
//   - where a request arrives: listener.go (TLS, one port), connections.go (limits), server.go (which handler answers
//     which route), route.go (checks of method, query and size)
//   - who may call what: the table in api/routes.go. authenticate.go finds out who is calling, requests.go which
//     requests concern them.
//   - what happens to a signed statement: statements.go, then checks.go for what the state does not show (hours,
//     code.go, hook.go). forward.go sends it to the broker that leads.
//   - how a stream to a host works: stream.go, then hoststream.go. personstream.go is the stream to a person.
//   - background work, whose failure blocks no decision: sweep.go records that grants and requests have ended,
//     publish.go writes the record's files and signs its checkpoints, and providerkeys.go fetches the keys of identity
//     providers.
//
// The package does not import the cluster. It uses it through interfaces such as Cluster, Peer and Member.
package server
