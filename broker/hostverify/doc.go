// Package hostverify verifies what hosts say. Brokers, hosts and every reader of the audit log use it, so that each of
// these questions has one answer:
//
//   - Is this enrolment genuine? VerifyToken, VerifyNewToken and Claim.Verify.
//   - Did that host sign this report? Host.Report and CheckReporter.
//   - Under which policy revision was this a grant? ProveGrant.
//   - Is this a host of that grant? Grant.CheckHost.
//   - Has every host of a grant reported all that happened under it? Fleet.Account.
//
// Only this package can construct its results. Their zero values verify nothing.
//
// It never uses a clock, a disk or the network, and knows nothing of the audit log's events. Read enrolment.go first,
// then grant.go, account.go and closing.go.
package hostverify
