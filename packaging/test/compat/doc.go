// Package compat tests backward compatibility. This build must open everything that each release stored. It must also
// run beside the previous release, allow a rollback to it, and know the commands in its manual.
//
// The tests build each release from the git history, create a deployment with it (real programs on loopback), upgrade
// it to this build, and compare. They mostly run the commands, as a user would. They also use this build's packages to
// generate load and to inspect a broker's disk. Read released_test.go first, and then rolling_test.go.
//
// Of the released versions, they build only the oldest and the newest, unless the build tag platforms is set.
package compat
