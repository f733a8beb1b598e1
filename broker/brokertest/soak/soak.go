// Package soak tells a randomised or repeated test how long to run. Such tests are brief by default, so that
// `go test ./...` is quick, and run at full length with the build tag soak.
package soak

import (
	"runtime/debug"
	"slices"
	"strings"
)

// On is true if the tests were built with the tag "soak", and so should run at full length.
//
// The tag is read at run time, so that the same code is compiled with and without it. The linters set every build tag.
// If On were a constant in a tagged file, they would have to recompile all tests that use On.
var On = hasSoakTag()

func hasSoakTag() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == "-tags" && slices.Contains(strings.Split(s.Value, ","), "soak")
	})
}
