// Package health is the monitor inside the running agent. It repeats the checks of package doctor, restores the files
// that enforce wrote, and reports the result to the agent and the brokers.
//
// It has no checks of its own, and the ids that it reports are defined in doctor/finding. Findings that it passes to
// the agent can only block access. It also computes the state that `pim-ssh host list` shows: whether a new grant would
// work on this host, and if not, why. No access decision depends on that state.
//
// Read monitor.go first. watch.go, doctor.go and trial.go each schedule one kind of check. state.go and effects.go
// compute the state, report.go decides when to send it, and status.go answers `pim-hostd doctor`.
package health
