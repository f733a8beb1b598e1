// Package audit checks that the record, the brokers' Merkle log, only ever grows: whether a broker signed a checkpoint
// (Open), and whether a newer tree begins with an older one (Extends).
//
// A checkpoint is a signed note whose origin and key name are pim-ssh/DEPLOYMENT. One line follows the root, "state
// HEX": the digest of the state that the events lead to. The tree is the same on every broker, and each signs it with
// its own log key.
//
// The package assumes that its caller has the log keys from a verified policy. It trusts nothing that a Source returns,
// and reads no disk or network itself. Package tiles writes and reads the record's files, and package replay decides
// its events again.
//
// Read checkpoint.go first, then extend.go.
package audit
