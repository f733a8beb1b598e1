// Package audit is the commands that read the record: pim-ssh audit and pim-ssh report. It reads the brokers' records,
// or a copy of one, checks every signature, decides every event again, and shows what happened. It also saves the
// checkpoints that it verified, so that a later audit notices a record that was changed since.
//
// It verifies everything that a broker shows. broker/audit has the trees and checkpoints, broker/audit/replay decides
// the events again.
//
// It sits above cmd/pim-ssh/hosts, whose entries it names, and below cmd/pim-ssh. Read records.go first, then
// verify.go.
package audit
