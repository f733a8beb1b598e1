// Package plan says what a host's /etc must contain to enforce a policy on a platform.
//
// It is pure: it reads and writes no file and runs no tool. Package enforce writes what it says. Read plan.go first
// (which accounts only a grant opens), then sudoers.go, sshd.go, pam.go and breakglass.go (the text of each file), and
// platform.go (what differs between systems).
package plan
