// Package ssh is the commands with which people log in under a grant: pim-ssh ssh, cert and setup, and the two that ssh
// itself runs, match and known-hosts.
//
// It never connects to a host: stock ssh does, with options that name the host's keys and one certificate.
//
// Read ssh.go first, then attempt.go and identity.go; for plain ssh, setup.go, included.go and match.go.
package ssh
