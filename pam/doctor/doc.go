// Package doctor finds out what is wrong with a host, and says what to do about it.
//
// It changes nothing. Package enforce finds the ways past the grants. Doctor adds everything else that a host needs to
// work: versions, clock, agent, brokers, policy, names and disk. Whenever something changed, the agent asks for the
// ways past the grants and for what makes logins fail. cmd/pim-hostd calls it.
//
// Read doctor.go first, then the file of the check in question.
package doctor
