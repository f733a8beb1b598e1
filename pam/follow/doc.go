// Package follow keeps one stream to a broker open and accepts what the broker sends: policy, dossiers, ends,
// restores and removals.
//
// It verifies everything as if it came from disk: a broker can only deliver signed statements, and take access away.
// The package stores the newest checkpoint of the brokers' record. Beats of a broker whose record contradicts it do
// not count as contact. The package never opens a grant: pam/agent does, from the ledger.
//
// Read follower.go first, then checkpoint.go. restore.go, removal.go and announced.go each handle one kind of
// statement. handback.go and regain.go mend what restored brokers lack.
package follow
