// Package openssh connects the user's OpenSSH client to pim-ssh. It writes the generated ssh configuration and the
// lists of host keys, chooses the grant for a login, answers ssh's two hooks, and runs ssh.
//
// It never connects to a host itself. The system's ssh does, with options that specify the host's keys and the
// certificates of at most two grants.
//
// Read login.go first, then attempt.go and identity.go. For plain ssh, read setup.go, included.go and match.go.
package openssh
