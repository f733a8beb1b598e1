// Package storage manages a host's state directory, /var/lib/pim-ssh/host (the AgentDir type). It holds the enrolment, the
// policy, grant proofs, markers of ended grants (tombstones), and queued reports. This package only stores files:
// pam/report decides what to report and when to send it.
//
// Most files need not be trusted. Signed messages are verified again when they are read. Other files can only restrict
// access: the tombstones, the summary of deleted tombstones, the number of the newest policy revision, and the newest
// time seen. A file that fails verification is moved aside, which can remove access but never add any.
//
// Two things are trusted without being verified again. One is the policy history, whose signatures were verified before
// it was saved. The other is the identity provider keys that are saved with a grant proof, which are used for that
// proof only.
//
// The package assumes that only root can write to the directory. It never decides whether a grant is valid;
// pam/agent/ledger does that with broker.Prove.
//
// Read agentdir.go first, then load.go (what the agent reads at startup), enrolment.go and policy.go. unsaved.go keeps the
// agent's changes while the disk is full, read-only or hung, and sequence.go numbers reports so that a loss shows as a
// gap.
package storage
