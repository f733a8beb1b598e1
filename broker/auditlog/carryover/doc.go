// Package carryover builds and reads archive snapshots. A Snapshot lets brokers continue an audit log without its
// archived events. It holds the brokers' state after those events, the Merkle tree hashes that are needed to append to
// the log, and copies of the few events that are still needed. Once events are archived, new brokers, backups and the
// verification of the next period start from a snapshot.
//
// The same events always give the same snapshot. The operator's client builds the snapshot from a verified audit log
// and signs its hash. A broker that has all of the archived events rebuilds the snapshot from them, and deletes them
// only if the hashes match. A broker that is new or too far behind downloads the snapshot, and checks it against the
// signed hash.
//
// So neither the encoding nor the choice of copied events may change within a format. A change requires a new format
// header (firstLine) and a new rules version.
//
// Read carryover.go first, then builder.go.
package carryover
