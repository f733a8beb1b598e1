// Package evidence writes and verifies evidence folders, which are self-contained proofs of grants and break-glass
// sessions. To verify a folder, a reader needs only the deployment's id, and no key, broker or network.
//
// The id is the hash of the first policy revision, so it authenticates the policy history. That history lists the keys
// of users, operators and brokers. Operators in turn vouch for the hosts' keys.
//
// An auditor signs the list of the folder's files, to show that the folder has not changed since it was written.
// Requests, approvals and hosts' reports have their own signatures, but a reader relies on the auditor for some facts,
// such as whether the folder is complete and when it was copied; see Verdict.Limits.
//
// Open verifies a folder against the deployment id that the caller gives, and never takes that id from the folder. The
// package itself opens no connections and reads no clock; a Writer reads the audit log through the caller's Source.
// Read format.go first, then open.go and access.go.
package evidence
