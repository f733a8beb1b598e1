// Package reserve holds disk space and inodes back, and frees them when a file system is full.
//
// Headroom does that in /run, so that grants still open there. pam/storage uses a Placeholder in the state directory,
// so that revocations are still saved. The package knows nothing about grants, and reads no state. Read headroom.go
// first.
package reserve
