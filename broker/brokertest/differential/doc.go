// Package differential has only tests. Most of them give the same generated policies, signed messages and tokens to the
// trusted code and to package model, and fail where the two disagree in either direction. The policycheck tests instead
// compare what `pim-ssh policy check` reports with a search for attacks, and the topic tests check code that skips
// irrelevant policy revisions.
//
// TestAccessDecisionsMatchReferenceModelForEveryOutcome, which needs the build tag slow, also fails if the generated
// cases miss one of the ways to get access (model.AllWays), or a refusal that they are expected to reach. Run the tests
// with -v for the rates, and with -seeds for more cases. Read access_test.go first.
package differential
