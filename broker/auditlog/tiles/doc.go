// Package tiles writes and reads the files of an audit log: bundles of events (the leaves of the Merkle tree), and
// tiles with the hashes above them.
//
// Brokers call Grow to learn which files a longer log needs. Auditors call ReadAfter, which checks the bundles and
// tiles after a given point against the root of a verified checkpoint and reports the first fault, or use a Reader for
// single events. The package reads through the caller's logtree.Source or fs.FS, and leaves storing the files to the
// caller.
//
// The layout is C2SP tlog-tiles of height 8, with one difference. A leaf can be longer than 64 KiB, so its big-endian
// length prefix in a bundle has four bytes instead of two.
//
// Read grow.go first, then read.go.
package tiles
