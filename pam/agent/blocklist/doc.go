// Package blocklist keeps a host's list of blocked keys, and refuses the grants and sudo runs that involve them.
//
// It verifies signed blocks and unblocks (lifts), writes the files that the PAM module reads, and remembers which
// logins started before each block. It can only take access away: it never sees the ledger, and its checks return
// nothing but a reason to refuse. pam/agent/ledger passes it what brokers send.
//
// Read list.go first, then files.go (the two copies of the list) and logins.go (sessions from before a block).
package blocklist
