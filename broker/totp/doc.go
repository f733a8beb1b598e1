// Package totp is the second factor that brokers check: seeds, their codes by RFC 6238, recovery codes, and the
// encrypted form in which brokers store a seed.
//
// It decides whether a seed gives a code, and in which step. Package broker decides whether the code may be used,
// because the state holds used codes and wrong ones. This package stores nothing and reads no clock. Only a broker's
// identity key opens a sealed seed.
//
// A leaf beside statement: the CLI makes and seals seeds, package edge opens them and checks codes. Read seed.go, then
// seal.go and reseal.go.
package totp
