package enforce

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system/units"
)

// touched holds a path pattern for every file that this process has written, directly or through a tool. Modification
// times cannot tell us this, because a user with a grant may change /etc while enforce runs.
var touched struct {
	sync.Mutex
	patterns []string
}

func touch(patterns ...string) {
	touched.Lock()
	defer touched.Unlock()
	touched.patterns = append(touched.patterns, patterns...)
}

// touchByTool records which files an external tool is about to change, so that Touched attributes those changes to this
// process.
func (h Host) touchByTool(tool string, args []string) {
	switch {
	case tool == "systemctl" && (args[0] == "mask" || args[0] == "unmask"):
		for _, unit := range args[1:] {
			touch("/etc/systemd/system/" + unit)
		}
	case tool == "systemd-sysusers", tool == "usermod", tool == "userdel":
		touch("/etc/*:" + string(policy.BreakglassAccount))
	case tool == configfiles.Authselect && args[0] != "test":
		touch("/etc/pam.d/*-auth", "/etc/pam.d/postlogin", "/etc/nsswitch.conf", "/etc/authselect/*")
	case tool == h.Platform.PAM.Tool && tool != configfiles.Authselect:
		for _, pattern := range h.Platform.PAM.Generated {
			touch("/etc/pam.d/" + pattern)
		}
	}
}

// Touched reports whether this process may have changed a file. The subject is either a path, or FILE:NAME for one
// account's line in a file, as in "/etc/passwd:breakglass".
//
// Pass exists = false if the file has been deleted. If it is one of the files that enforce may delete, Touched then
// assumes that this process did so.
func Touched(subject string, exists bool) bool {
	if !exists && (strings.Contains(subject, "pim-ssh") || subject == configfiles.BreakglassUnitFile ||
		filepath.Dir(subject) == units.LingerDir ||
		subject == atDeny || subject == userManagerStack) {
		return true
	}

	target, _ := filepath.EvalSymlinks(subject) // a symlink counts as changed if we changed its target
	touched.Lock()
	defer touched.Unlock()
	return slices.ContainsFunc(touched.patterns, func(pattern string) bool {
		matches, _ := filepath.Match(pattern, subject) // a malformed pattern is compared literally below
		return matches || pattern == target || strings.HasPrefix(pattern+"/", subject+"/")
	})
}
