// Package pool enrols this machine in a host pool without an operator, and renews its enrolment token.
//
// It runs in `pim-hostd enrol --pool`, outside the agent, because the command that fetches a token from the identity
// provider needs the network. It reaches the brokers through the uplink. It reads the first policy revisions from a
// file on the machine, unless they have expired, and accepts later ones from the brokers only if stewards signed them.
// Read enrol.go first.
package pool
