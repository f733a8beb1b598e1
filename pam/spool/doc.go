// Package spool stores on disk what the host must remember: its enrolment, policy, dossiers, ended grants, and
// reports that no broker has taken yet.
//
// Every file is either a signed proof, which is verified again when it is read, or a note that can only take access
// away (tombstones and what stands in for deleted ones, the newest policy revision, the newest time seen). A file that
// fails verification is set aside: that can cost access, but never gives any. The package never decides whether a
// dossier proves a grant: broker.Prove does.
//
// Read spool.go first, then load.go (what an agent starts with) and enrol.go.
package spool
