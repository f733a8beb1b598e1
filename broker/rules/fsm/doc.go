// Package fsm is the state machine that the brokers replicate. Decide returns the events that a command causes, and
// Evolve applies an event to the state. From the same starting state, the same commands in the same order give the same
// state, whether they come from raft or from an auditor who replays the audit log.
//
// It never reads a clock or randomness, and opens no file or network connection. The time is part of each command.
// broker.Prove decides whether signed messages prove a grant, as it does on hosts. Package cluster replicates the
// commands.
//
// Read decide.go first, then request.go and approval.go for the life of a request, and evolve.go and state.go for the
// state.
package fsm
