// Package differential has only tests. They give the same generated policies, signed messages and tokens to the trusted
// code and to package model, and fail where the two disagree in either direction.
//
// They also fail if some way to get access, or some refusal, is no longer reached by the generated cases. Run them with
// -v for the rates, and with -seeds for more cases. Read access_test.go first.
package differential
