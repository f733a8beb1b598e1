// Package backup writes and reads the record as encrypted files: one, or a series of parts in a directory. pim-ssh
// cluster backup and pim-brokerd export write them, and a restore reads them.
//
// It defines their layout, encrypts all of the record, and refuses a file that was truncated or altered, or is of
// another kind. Package replay checks whether anybody signed the leaves. The encryption is age's
// (age-encryption.org/v1), which also proves where a file ends. packaging/doc/dev/formats.md has the layout.
//
// Read file.go first. directory.go adds parts to a series, find.go reads them, and filing.go checks a carryover.
package backup
