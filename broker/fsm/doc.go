// Package fsm is the state machine that the brokers replicate. Decide returns the events that a command causes, and
// Evolve applies an event to the state. The same commands in the same order always give the same state, whether they
// come from raft or from an auditor who replays the audit log.
//
// It never reads a clock, a disk, the network or randomness: the time is part of each command. broker.Prove decides
// whether signed messages prove a grant, as it does on hosts. Package cluster replicates the commands.
//
// Read decide.go first, then request.go and approval.go for the life of a request, and evolve.go and state.go for the
// state.
package fsm
