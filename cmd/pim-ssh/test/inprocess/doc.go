// Package inprocess has the tests of pim-ssh that a script cannot express. Many of them run a command in the test's own
// process against a compromised broker, which sends whatever the test has forged.
//
// Read deployment_helpers_test.go first, then hostilebroker_helpers_test.go. auditlog_helpers_test.go builds the audit
// logs for the audit and restore tests.
package inprocess
