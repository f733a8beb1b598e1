// Package certs checks that an OpenSSH user certificate matches a grant.
//
// Such a certificate has one principal, named after the grant, and no options except permit-pty and those that the role
// permits. It is never valid outside the grant's window. The package refuses every other certificate. It assumes that
// the caller fills in Want from the result of broker.Prove and from a verified policy. Brokers issue certificates with
// package signer.
//
// A certificate alone gives no access: it only gets a login as far as the host's agent, which requires the grant proof.
// Its serial number is the index of the audit log event that allowed it. That event is committed first, so a
// certificate without an event was issued with a stolen CA key. There is no revocation list, because sshd asks the
// agent at every login, and the CA is trusted only on hosts where it does. Read check.go first.
package certs
