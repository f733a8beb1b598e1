// Package broker decides whether signed messages prove a grant (Prove), and explains why they do not (Error, Code). It
// also verifies the other signed messages that a host must not accept from a broker on trust: key blocks, host removals
// and restores.
//
// It assumes that the policy.Chain it is given has been verified, along with the identity providers' keys that it
// carries, and that the caller's host and time are correct. Prove computes a grant's ID and window from the signed
// messages and that chain, so brokers, hosts and auditors get the same grant from the same input. Dossier.Ended is
// unsigned, and its only effect on Prove is to make it fail. The package never reads a clock, a disk, the network or
// randomness, and it signs nothing.
//
// Read prove.go first, then quorum.go (approvals), eligibility.go (what a role requires of a request) and grant.go (host
// and clock). Prove calls nothing in brokerstate.go or needs.go, which are about the brokers' additional checks and what
// users are shown. Package mfa checks security keys, package idtoken/claims verifies SSO tokens, and package refusal has
// the errors.
package broker
