// Package doctor contains the checks of `pim-hostd doctor` and `pim-hostd check`. Each check examines the host once and
// returns the problems it finds, each with a suggested fix.
//
// Findings (enforcement.go) lists every way to get privileges without a grant, using sshd's and sudo's own parsers.
// CheckHealth covers the rest: versions, clock, agent, brokers, policy, logins and disk. ChangeDetector tells the
// caller cheaply when the checks are worth repeating. The package never changes the host.
//
// Add a new check here. Its id and its effect on grants belong in doctor/finding, which only defines the results.
// doctor/health runs these checks continuously inside the agent. Read doctor.go first, then the file of the check in
// question.
package doctor
