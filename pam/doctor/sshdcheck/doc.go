// Package sshdcheck finds an sshd that would accept a certificate of our CA without asking the agent.
//
// Brokers hold the CA keys, so on such a host only the PAM module keeps them out. The package checks that no other
// account trusts our CA, and that nothing overrides our settings for grant-only accounts. It only reads, through
// pam/system/sshd. pam/doctor runs it with all other checks.
//
// Read check.go first, then otheraccounts.go and grantonly.go.
package sshdcheck
