// Package event defines the events of the record and their one encoding. An event is what the state machine decided;
// its encoding is a leaf of the Merkle tree in package audit. No host reads events, and no grant rests on one.
package event
