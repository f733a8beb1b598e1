// Package accesscheck gives the verdict on one grant or break-glass session, and on its recordings, for a reader who
// trusts the signed policy history and not the brokers. SSO tokens may be checked with the identity providers' keys
// from the audit log; hostverify.ProveGrant explains why that is safe.
//
// Open takes events from the audit log and has package hostverify check them: the grant's request and approvals, each
// host's enrolment, and the hosts' reports, whose sequence numbers reveal missing reports. Access.Read then reads a
// recording's chunks from any number of stores, passes on the valid ones and reports the others. One honest store is
// enough. Access.Verdict sums up.
//
// The package itself opens no files or connections and reads no clock: the caller supplies the events, the stores and
// the time. Recordings are streamed instead of being loaded whole. Read access.go first, then read.go.
package accesscheck
