// Package carryover builds and reads archive snapshots. A snapshot (a Carryover) replaces the archived events of an
// audit log. It holds the state that they lead to, the right edge of their Merkle tree, and the few events that are
// still needed.
//
// A snapshot depends only on the events. The operator's client builds it from a verified audit log and signs its hash.
// Each broker rebuilds it from its own events, and drops them only if the hashes match. New brokers, backups and the
// verification of the next period all start from it.
//
// Its encoding and the choice of events that it keeps must therefore never change. Any change requires a new first line
// and a new rules version.
//
// Read carryover.go first, then builder.go.
package carryover
