// Package storage is the directory in which a host saves what it must remember: its enrolment, the policy, dossiers,
// ended grants, and reports that no broker has taken yet.
//
// Every file is either a signed proof, which is verified again when it is read, or a note that can only take access
// away (tombstones and what stands in for deleted ones, the newest policy revision, the newest time seen). A file that
// fails verification is set aside: that can cost access, but never gives any. One thing is believed as it is
// read: the providers' keys that are saved with a dossier, for that dossier. The package assumes that only root can
// write the directory. It never decides whether a dossier proves a grant: pam/agent/ledger does, with broker.Prove.
//
// Read spool.go first, then load.go (what an agent starts with) and enrol.go.
package storage
