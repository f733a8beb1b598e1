// Package backup writes and reads encrypted backups of the audit log, either as one file or as a series of parts in a
// directory. pim-ssh cluster backup and pim-brokerd export write them, and a restore reads them.
//
// It encrypts the whole log, and rejects a file that was truncated or altered or is of a different kind. Decrypting a
// file does not show who wrote it, so callers must also call Verify, which has package verifylog replay the events and
// check the checkpoint. Encryption uses age (age-encryption.org/v1), which also detects truncation.
// packaging/doc/dev/formats.md describes the layout.
//
// Read file.go first. directory.go adds parts to a series, find.go reads them, and snapshot.go checks an archive
// snapshot.
package backup
