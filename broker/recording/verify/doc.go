// Package verify decides what recordings prove, for a reader who trusts nothing but the policy chain.
//
// Open takes events of the record and checks every signature in them: the grant's request and approvals, the enrolment
// of each host, and the hosts' reports, whose numbers must have no hole. Access.Read then takes a recording's pieces from
// any number of stores, passes on what is sound, and names what is not. One honest store is enough.
//
// The package reads no files, network or clock, and holds a few pieces at a time. Read access.go first, then read.go.
package verify
