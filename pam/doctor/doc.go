// Package doctor finds what is wrong with a host, and says what to do about it.
//
// It changes nothing. Findings (enforcement.go) lists every way to get privileges without a grant, as sshd's and sudo's
// own parsers see it; CheckHealth covers the rest: versions, clock, agent, brokers, policy, logins and disk.
// ChangeDetector tells the agent cheaply when to ask again.
//
// Read doctor.go first, then the file of the check in question.
package doctor
