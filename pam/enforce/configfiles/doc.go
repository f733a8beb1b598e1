// Package configfiles computes what a host's /etc must contain to enforce a policy on a platform.
//
// It never reads or writes a file and runs no tool; package enforce writes the result. Hosts compare their files with
// this text byte for byte, comments included, so any change to it looks like tampering after an upgrade.
//
// Read plan.go first (which accounts require a grant), then sudoers.go, sshd.go, pam.go and breakglass.go (the text of
// each file), and platform.go (what differs between distributions).
package configfiles
