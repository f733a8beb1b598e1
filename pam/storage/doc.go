// Package storage manages a host's state directory, /var/lib/pim-ssh/host (the AgentDir type). It holds the enrolment, the
// policy, grant proofs, markers of ended grants (tombstones), and queued reports. This package only stores files:
// pam/report decides what to report and when to send it.
//
// Every file is either a signed message, which is verified again when it is read, or a note that can only remove access
// (tombstones and the summary of deleted ones, the newest policy revision, the newest time seen). A file that fails
// verification is moved aside, which can remove access but never add any. Two things are trusted as read: the policy
// history, whose signatures were verified before it was saved, and the identity provider's keys that are saved with a
// grant proof, for that proof only. The package assumes that only root can write to the directory. It never decides
// whether a grant is valid; pam/agent/ledger does that with broker.Prove.
//
// Read agentdir.go first, then load.go (what the agent reads at startup), enrolment.go and policy.go. unsaved.go keeps the
// agent's changes while the disk is full, read-only or hung, and sequence.go numbers reports so that a loss shows as a
// gap.
package storage
