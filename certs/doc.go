// Package certs checks that an OpenSSH user certificate is one of a grant.
//
// Such a certificate has one principal, named after the grant, and no options but permit-pty and what the role permits.
// It is never valid outside the grant's window. The package refuses every other certificate. It assumes that its caller
// fills Want from the result of broker.Prove and from a verified policy. Brokers issue certificates with package signer.
//
// A certificate alone opens nothing: it only lets a key ask the host's agent, which needs the dossier. Its serial is
// the index of the event that allowed it. That event is committed first, so a certificate without its event was stolen.
// There is no revocation list, because sshd asks the agent at each login, and the CA is trusted only where sshd does.
package certs
