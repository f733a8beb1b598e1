package program

import (
	"runtime/debug"
	"testing"
)

func TestCommitComesFromLinkerFlagOrBuildInfo(t *testing.T) {
	revision := []debug.BuildSetting{{Key: "GOOS", Value: "linux"}, {Key: "vcs.revision", Value: "62820df"}}
	for sentence, c := range map[string]struct {
		info debug.BuildInfo
		want string
	}{
		"built in a checkout": {debug.BuildInfo{Main: debug.Module{Version: "v0.1.1-0.2026"},
			Settings: revision}, "62820df"},
		"installed as a module":        {debug.BuildInfo{Main: debug.Module{Version: "v0.1.0"}}, "v0.1.0"},
		"built with -buildvcs=false":   {debug.BuildInfo{Main: debug.Module{Version: "(devel)"}}, "unknown"},
		"built without any of its own": {debug.BuildInfo{}, "unknown"},
	} {
		if got := recorded(&c.info); got != c.want {
			t.Errorf("%s: %s, want %s", sentence, got, c.want)
		}
	}
	if got := Commit("abc"); got != "abc" {
		t.Errorf("what was linked: %s", got)
	}
}
