// Package soak tells a randomised or repeated test how long to run. Such tests are brief by default, so that
// `go test ./...` is quick, and run at full length with the build tag soak.
package soak

import (
	"runtime/debug"
	"slices"
	"strings"
)

// On is true when tests run at full length. It is not a constant in a tagged file, because the linters, which set every
// tag, would then compile all tests that use it a second time.
var On = hasSoakTag()

func hasSoakTag() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == "-tags" && slices.Contains(strings.Split(s.Value, ","), "soak")
	})
}
