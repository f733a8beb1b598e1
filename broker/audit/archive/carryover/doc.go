// Package carryover is what stands for the archived events of a record: the state that they lead to, the edge of their
// tree, and the few of them that are still needed.
//
// A carryover follows from the events alone. An operator's program builds it from a verified record and signs its hash. Each
// broker builds it again from its own events, and drops them only if the hashes are equal. A new broker, a backup and
// the verification of the next period begin with it.
//
// So its bytes, and which events it keeps, never change. Something else needs another first line, and new rules.
//
// Read carryover.go first, then builder.go.
package carryover
