// Package verifylog verifies an audit log by replaying every decision from the first event, and returns the first problem
// that it finds.
//
// Replay checks that each event follows from the signed message in it, under the rules, policy and state of that time.
// Verify checks that the whole log is what a broker signed, and that it agrees with earlier audits and with the
// checkpoints that hosts saw. Only the timestamps of events rely on a broker's honesty, and they must be consistent
// with the signed times. The package reads no files and changes nothing.
//
// Package tiles reads the files, and package fsm makes the decisions, using broker.Prove for each grant. Read replay.go
// first, then verify.go.
package verifylog
