// Package event defines the events of the record and their one encoding. An event is what the state machine decided;
// its encoding is a leaf of the Merkle tree. Rules is the version of what the state machine decides.
//
// The package decides nothing and verifies no signature. No host reads events, and no grant rests on one.
//
// Read event.go first, then encoding.go. A new kind of event needs its type, a row in eventTypes, a case in ProofOf and
// statementKind if it carries a statement, and a golden file in broker/fsm/testdata/events.
package event
