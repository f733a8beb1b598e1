// Package health finds out what is wrong on this host, and tells the agent, the brokers and doctor.
//
// It runs doctor's checks again and again and repairs what enforce wrote. It hands the findings to the agent, where
// they can only withhold, and computes the host's state: whether a new grant would work here, and if not, why. No
// access depends on that state.
//
// Read monitor.go first. watch.go, doctor.go and trial.go each run one kind of check. state.go and effects.go compute
// the state, record.go says when it becomes a report, and status.go is the answer to doctor.
package health
