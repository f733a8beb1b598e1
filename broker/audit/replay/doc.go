// Package replay verifies a record: it decides every event again, from the first on, and returns the first thing that
// is wrong.
//
// Replay checks that every event follows from the signed statement in it, by the rules, the policy and the state of
// that time. Verify checks that the record as a whole is what a broker signed, and agrees with earlier audits and with
// what hosts were shown. Nothing depends on a broker's honesty but the times of events, which must fit the statements'
// own. The package reads no files and changes nothing.
//
// Package tiles reads the files, and package fsm decides, with broker.Prove for each grant. Read replay.go first, then
// verify.go.
package replay
