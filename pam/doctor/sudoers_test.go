//go:build root

package doctor

import (
	"strings"
	"testing"

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest/ostest"
)

const (
	denyAll  = "ALL, !#0 ALL=(ALL:ALL) !ALL\n"
	allowAll = "alice ALL=(ALL) ALL\n"
)

// afterChange returns a test case that installs our deny rule for sudo, calls change, and checks that check finds
// exactly want.
func afterChange(check func(*ostest.OS) []Finding, change func(*ostest.OS), want ...string) func(*ostest.OS) {
	return func(o *ostest.OS) {
		o.Write(configfiles.SudoersDropIn, denyAll+configfiles.IncludeGrantRules)
		change(o)
		o.WantFindings(check(o), want...)
	}
}

func writing(text string, paths ...string) func(*ostest.OS) {
	return func(o *ostest.OS) {
		for _, path := range paths {
			o.Write(path, text)
		}
	}
}

func unreadable(path string) func(*ostest.OS) { return func(o *ostest.OS) { o.MakeUnreadable(path) } }

func TestSudoersContentReadAfterOurDropInIsReported(t *testing.T) {
	const file, dir = configfiles.SudoersFile, "/etc/sudoers.d/"
	check := func(*ostest.OS) []Finding { return verifySudoers(file, configfiles.SudoersDropIn) }
	ostest.Run(t, ostest.Cases{
		"files that are read earlier or never": afterChange(check,
			writing(allowAll, dir+"admins", dir+"zzz.bak", dir+"zzz~")),
		"the older form of the include": afterChange(check, writing("#includedir /etc/sudoers.d\n", file)),
		"an empty sudoers":              afterChange(check, writing("", file), "sudoers_last_line"),
		"an unreadable sudoers":         afterChange(check, unreadable(file), "unread"),
		"an unreadable later file":      afterChange(check, unreadable(dir+"zzz"), "sudoers_after_ours"),
		"Rocky's cloud image": afterChange(check, func(o *ostest.OS) { o.Append(file, "rocky\tALL=(ALL)\tNOPASSWD: ALL\n") },
			"sudoers_last_line"),
		"the finding quotes the line once": func(o *ostest.OS) {
			o.Append(file, allowAll)
			if f := check(o)[0]; !strings.Contains(f.What, "alice") || strings.Contains(f.Next, "alice") {
				o.Errorf("%+v", f)
			}
		},
	})
}

func TestSudoRuleSourcesOtherThanSudoersAreReported(t *testing.T) {
	const conf, rs = "/etc/sudo.conf", configfiles.SudoersRSFile
	check := func(*ostest.OS) []Finding { return verifySudoSources() }
	ostest.Run(t, ostest.Cases{
		"no sudo.conf":   afterChange(check, func(*ostest.OS) {}),
		"harmless lines": afterChange(check, writing("Path\nSet plugin_dir\n", conf)),
		"another symbol": afterChange(check, writing("Plugin sudoers_other sudoers.so\n", conf),
			"sudo_conf_plugin"),
		"unreadable sudo.conf":     afterChange(check, unreadable(conf), "unread"),
		"unreadable nsswitch.conf": afterChange(check, unreadable("/etc/nsswitch.conf"), "unread"),
		"sudo-rs has its own file": afterChange(check, writing(allowAll, rs), "sudoers_sources"),
		"sudo-rs has a link":       afterChange(check, func(o *ostest.OS) { o.Link(rs, configfiles.SudoersFile) }),
	})
}

func TestStrayFilesInGrantSudoRulesDirectoryAreReported(t *testing.T) {
	const dir = configfiles.GrantRulesDir + "/"
	check := func(*ostest.OS) []Finding { return verifyRuleFiles(configfiles.GrantRulesDir, openWindows) }
	ostest.Run(t, ostest.Cases{
		"no directory":            afterChange(check, func(*ostest.OS) {}),
		"an unreadable directory": afterChange(check, unreadable(configfiles.GrantRulesDir), "unread"),
		"files that sudo skips":   afterChange(check, writing("", dir+"g-1.new", dir+"g-1~")),
		"a name without g-": afterChange(check, writing("", dir+"g-1", dir+"1", openWindows+"/1.json"),
			"sudoers_of_no_grant "+dir+"1"),
	})
}
