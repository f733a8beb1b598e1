// Package evidence writes and verifies evidence folders. A folder proves grants and break-glass sessions to a reader
// who has only the deployment's id, and needs no key, broker or network.
//
// The id is the hash of the first policy revision. The policy history that starts there gives the keys of users, of
// operators (and through them of hosts), and of the brokers that sign checkpoints. An auditor signs the list of the
// folder's files. That signature shows that the folder has not changed since. What the folder proves about a grant
// never depends on it, except as listed in Verdict.Limits.
//
// Open trusts nothing in a folder and never takes the id from it. The package never contacts a broker or reads a clock.
// Read format.go first, then open.go and judge.go.
package evidence
