// Package publish writes a broker's audit log as files that nobody can change unnoticed: the tiles of a Merkle tree,
// and a signed checkpoint over them.
//
// It follows committed events in the background, so a failure here blocks no decision. Read publisher.go first.
package publish
