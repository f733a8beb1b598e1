// Package enforce writes a plan into a host's /etc, verifies that it is still there, and takes it back.
//
// It replaces files by rename only, lets each tool check its own file, and undoes a first enforcement if a check fails.
// Of others' files it changes only lines in cron.deny, at.deny and PAM services. Package plan says what to write;
// package doctor finds what else opens the host.
//
// Read host.go first, then apply.go (the order of changes, and how they are undone) and verify.go.
package enforce
