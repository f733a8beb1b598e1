// Package compat tests backward compatibility: this build must open everything that each released version stored, and
// keep its commands and output working.
//
// The tests build each release from the git history, create a deployment with it (real programs on loopback), upgrade
// it to this build while users keep working, and compare. They use only the commands and broker/client, as an outside
// program would. Read released_test.go first.
//
// They build only the oldest and the newest release, unless the build tag platforms is set.
package compat
