// Package brokertest builds a deployment for tests: users and their keys, a policy signed by its stewards, and the
// signed messages and grant proofs that an honest client would create.
//
// It runs no broker and makes no decisions: the code under test checks what is built here. The layout test ensures that
// no program imports it. Read deployment.go first; packaging/lab/forger attacks such a deployment.
package brokertest
