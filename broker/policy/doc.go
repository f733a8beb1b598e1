// Package policy is the signed document that says who may do what, and the chain of its revisions.
//
// It checks documents (Check), warns of probable mistakes (Warnings), describes what changes between two revisions
// (Difference), answers who is a member, an approver or a steward (member.go), and verifies that a revision follows the
// one before it (Chain). Whether a grant is valid is decided in package broker. The package never reads YAML (package
// policyfile does), a clock, a disk or the network, and imports only statement and shellescape.
//
// The zero value denies, everywhere: a zero Document has no people, a zero Selector selects no host, a zero Chain has
// no revision, and an empty list means nobody.
//
// Read document.go first, then check.go, then chain.go.
//
// To add a field to a role:
//
//  1. document.go: add it to Role, with omitempty or omitzero. If older builds must not ignore it, raise Version and
//     set it in MinVersion.
//  2. check_conditions.go: add its rule. If it is a list, sort it in payload.go.
//  3. difference_conditions.go: describe its changes.
//  4. policyfile/fields_conditions.go: read it from policy.yaml.
//  5. packaging/man/policy.yaml.5: document it.
//  6. Enforce it: in broker if hosts can check it too (Judge), else in broker/fsm.
//
// These tests fail if a step is missing: TestFixtureHasEveryField (1), TestDifferenceCoversEveryField (3),
// TestEveryFieldOfARoleCanBeWritten (4) and TestManualNamesEveryField (5).
package policy
