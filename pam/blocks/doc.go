// Package blocks keeps the keys that are blocked on this host.
//
// It verifies blocks and lifts, writes the lists that the PAM module reads at each ssh login, and refuses sudo to
// logins from before a block. It ends no process. Read list.go first, then files.go and logins.go.
package blocks
