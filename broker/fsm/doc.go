// Package fsm is the state machine that brokers replicate: what a command makes happen (Decide), and what the state is
// after that (Evolve). Raft, or an auditor, gives it the same commands in the same order, and it gives the same state.
//
// It never reads a clock, a disk, the network or randomness: time is in the command. Whether a dossier is a grant is
// decided by broker.Prove, as on hosts. Package cluster replicates the commands.
//
// Read decide.go first, then request.go and approval.go for what happens to a request; evolve.go and state.go for the
// state.
package fsm
