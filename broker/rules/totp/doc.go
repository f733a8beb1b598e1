// Package totp implements the MFA method that brokers check: TOTP secrets ("seeds"), their codes as in RFC 6238,
// recovery codes, and the encrypted form in which brokers store a secret.
//
// It decides whether a code matches a secret, and in which time step. Package fsm decides whether the code may be used,
// because its state tracks used codes and failed attempts. This package stores nothing and reads no clock. Seal encrypts
// a secret to the given brokers' identity keys, and no other key can decrypt the result.
//
// The CLI creates and encrypts secrets; brokers decrypt them and check codes. Read seed.go first, then seal.go and
// reseal.go.
package totp
