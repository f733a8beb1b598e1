// Package event defines the events of the audit log and their canonical encoding. An event is a decision of the state
// machine, and its encoding is a leaf of the Merkle tree. Rules is the version of the state machine's behaviour.
//
// The package makes no decisions and verifies no signatures. Hosts do not read events, and no grant depends on one.
//
// Read event.go first, then encoding.go. A new kind of event needs a type, a row in eventTypes, a case in ProofOf and
// statementKind if it carries a signed message, and a golden file in broker/fsm/testdata/events.
package event
