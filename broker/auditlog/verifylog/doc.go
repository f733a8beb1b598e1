// Package verifylog verifies an audit log by replaying the brokers' decisions from the first event or from an archive
// snapshot, and returns the first problem that it finds.
//
// Replay checks that each event follows from the signed message in it, under the rules, policy and state of that time.
// Verify checks that the whole log is what a broker signed, and that it agrees with earlier audits and with the
// checkpoints that hosts saw.
//
// A replay cannot check what only a broker could see. It takes these from the events: timestamps, which must be
// consistent with the signed times; source addresses and the results of TOTP codes, hours and hooks
// (broker.ProposerChecks); the keys that brokers fetched from identity providers; and what the leader observed by
// itself, such as alerts and silent hosts. The package opens no files itself and does not modify the audit log.
//
// Package tiles reads the files, and package fsm makes the decisions, using broker.Prove for each grant. Read replay.go
// first, then verify.go.
package verifylog
