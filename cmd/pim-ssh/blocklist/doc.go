// Package blocklist blocks and unblocks SSH keys and SSO identities, and keeps a copy of the blocks on this computer,
// so that they can be repeated after a restore.
//
// A user has up to two kinds of credential: SSH keys that the policy lists (keys.go), and identities at SSO providers
// (subjects.go). Blocking a user blocks both, and so does removing them from the policy (leaver.go). Read change.go first.
package blocklist
