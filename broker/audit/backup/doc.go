// Package backup writes and reads the record as one encrypted file. pim-ssh cluster backup and pim-brokerd export write
// it, and a restore reads it.
//
// It defines the file's layout, encrypts all of it, and refuses a file that was truncated or altered, or is of another
// kind. It does not check whether anybody signed the leaves: package replay does. It has no key and opens no file
// itself.
//
// The encryption is age's (age-encryption.org/v1), which also proves where the file ends. The content is a line that
// names the kind, a head, and the leaves. The head of a backup is the signed checkpoint, that of a restore the
// operator's statement. Each leaf has its length before it, in four bytes, big-endian.
//
// file.go is the whole package.
package backup
