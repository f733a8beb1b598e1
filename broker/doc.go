// Package broker decides whether signed statements prove a grant (Prove), and says why not (Error, Code). It also
// verifies the other statements that a host must not take a broker's word for: blocks of keys, removals and restores.
//
// It assumes that the policy.Chain it is given was verified, and that the caller's host and time are true. It trusts
// nothing else: ids and windows follow from signed bytes alone, so every broker, host and auditor comes to the same
// result. It reads no clock, disk, network or randomness, and signs nothing.
//
// Read prove.go first, then quorum.go (approvals), eligibility.go (what a role demands of a request) and grant.go (host
// and clock). No grant rests on released.go, needs.go or the texts in refusalcodes.go.
package broker
