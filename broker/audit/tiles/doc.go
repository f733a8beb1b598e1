// Package tiles writes and reads the files of a record: bundles of leaves, and the tiles of hashes above them.
//
// Brokers use Grow to learn which files a longer record needs. Auditors use Read, which checks all files against a
// signed head and names the first fault, or Reader for single leaves. The package touches no disk and no network, only
// an audit.Source. Hosts do not use it.
//
// The layout is C2SP tlog-tiles of height 8 with one difference: a leaf may be longer than 64 KiB, so in a bundle each
// follows its length in four bytes, big-endian, where C2SP has two.
//
// Read grow.go first, then read.go.
package tiles
