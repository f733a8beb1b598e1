// Package pool enrols this machine in a host pool without an operator, and renews its enrolment token.
//
// It runs in `pim-hostd enrol --pool`, outside the agent, because the command that fetches a token from the identity
// provider needs the network. It reaches the brokers through the uplink. pam/pool/trustroot chooses the policy that the
// machine trusts. Read enrol.go first.
package pool
