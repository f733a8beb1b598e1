// Package ledger holds what this host knows about grants, and decides whether a grant may start something now.
//
// A Ledger holds the dossiers that brokers sent, the policy, and the findings on this host. A Snapshot is one reading
// of the ledger together with the time; everything in one decision uses the same snapshot. The rule itself is the
// broker's own (broker.Prove and Grant.LiveOn). This package adds what only the host knows: the age of its last
// contact, its clock, and its findings. It never opens a grant's unit or ends its processes: pam/agent does.
//
// Read ledger.go first, then findings.go, contact.go and store.go.
package ledger
