// Package differential has only tests. They give the same generated policies, statements and tokens to the trusted
// code and to package model, and fail where the two disagree in either direction.
//
// They also fail when the generated cases no longer reach a way in or a refusal. Run them with -v for the rates, and
// with -seeds for more cases. Read access_test.go first.
package differential
