// Package publish writes a broker's audit log as tamper-evident files: the tiles of a Merkle tree, and a signed
// checkpoint that covers them.
//
// It follows committed events in the background, so a failure here never blocks a decision. Read publisher.go first.
package publish
