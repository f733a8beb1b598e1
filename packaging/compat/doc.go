// Package compat tests that this build opens everything that each released version stored, and that its commands and
// output go on working. The tests build that version from the repository's history, make a deployment with it (real
// programs on loopback), replace it by this build while people go on, and compare. They use the programs by their
// commands, and broker/client as a program of somebody else does.
//
// Read released_test.go first.
package compat
