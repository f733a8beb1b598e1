// Package broker decides whether signed messages prove a grant (Prove), and explains why they do not (Error, Code). It
// also verifies the other signed messages that a host must not accept from a broker on trust: key blocks, host removals
// and restores.
//
// It assumes that the policy.Chain it is given has been verified, and that the caller's host and time are correct. It
// trusts nothing else: ids and windows are computed from signed bytes alone, so every broker, host and auditor reaches
// the same result. It never reads a clock, a disk, the network or randomness, and it signs nothing.
//
// Read prove.go first, then quorum.go (approvals), eligibility.go (what a role requires of a request) and grant.go
// (host and clock). No access decision depends on released.go or needs.go. Package mfa checks security keys for it,
// package idtoken/claims verifies SSO tokens, and package refusal has its errors.
package broker
