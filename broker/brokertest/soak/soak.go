// Package soak tells a randomised or repeated test how long to run. Such tests are brief by default, so that
// `go test ./...` is quick, and run at full length with the build tag soak.
package soak

import (
	"runtime/debug"
	"slices"
	"strings"
)

// On is true when tests run at full length. The build tag is read at run time, instead of selecting a file that defines
// a constant. The linters set every build tag, so such a file would make them compile all tests that use On a second
// time.
var On = hasSoakTag()

func hasSoakTag() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == "-tags" && slices.Contains(strings.Split(s.Value, ","), "soak")
	})
}
