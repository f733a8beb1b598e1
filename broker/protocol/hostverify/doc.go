// Package hostverify verifies what hosts say. It is the one place that answers each of these questions:
//
//   - Is this enrolment genuine? VerifyToken, VerifyNewToken and Claim.Verify.
//   - Did that host sign this report? Host.Report and CheckReporter.
//   - Under which policy revision was this a grant? ProveGrant.
//   - Is this a host of that grant? Grant.CheckHost.
//   - Are any of the hosts' reports about a grant missing? Fleet.Coverage.
//
// The verified types (Token, Host, Report, Grant and Removal) have no exported fields, so only this package can fill
// them in. A zero Host accepts no report, and a zero Grant accepts no host.
//
// It never uses a clock, a disk or the network, and does not decode the audit log's events. Read enrolment.go first,
// then grant.go, coverage.go and closing.go.
package hostverify
