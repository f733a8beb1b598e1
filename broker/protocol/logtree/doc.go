// Package logtree detects whether the audit log, a Merkle tree of events, was rewritten or truncated between two
// checkpoints. Open verifies that a broker signed a checkpoint, and Extends verifies that a newer tree begins with an
// older one.
//
// A checkpoint is a signed note whose origin and key name are pim-ssh/DEPLOYMENT. The root is followed by one more
// line, "state HEX", with the digest of the state that the events lead to. Brokers build the same tree from the same
// events, and each signs it with its own log key.
//
// The caller must take the log keys from a verified policy. The package verifies the hashes that it reads from a Source
// against the given root, and never uses the disk or the network itself. Package tiles writes and reads the audit log's
// files, and package verifylog replays its decisions.
//
// Read checkpoint.go first, then extend.go.
package logtree
