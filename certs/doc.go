// Package certs makes OpenSSH user certificates for grants, and checks those that people present.
//
// A certificate has one principal, named after the grant, and no options but permit-pty and what its role permits. It
// is never valid outside the grant's window. The package refuses every other certificate. It does not decide who may
// have one: broker.Judge does, and the caller passes the result as Spec or Want. Time, randomness and the CA's signer
// are arguments. Package signer opens the CA's key.
//
// A certificate alone opens nothing: it only lets a key ask the host's agent, which needs the dossier. Its serial is
// the index of the event that allowed it. That event is committed first, so a certificate without its event was stolen.
// There is no revocation list, because sshd asks the agent at each login, and the CA is trusted only where sshd does.
//
// Read issue.go first, then check.go, then hosts.go.
package certs
