//go:build root

package doctor

import (
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest/ostest"
)

func TestRolesWithSudoFailIfTheirUsersCannotRunIt(t *testing.T) {
	fails := func(o *ostest.OS, mode uint32, edit func(*policy.Role)) bool {
		p := enrolled(o, func(doc *policy.Document) {
			for name, role := range doc.Roles {
				if edit != nil && len(role.Sudo) > 0 {
					edit(&role)
				}
				doc.Roles[name] = role
			}
		})
		p.TryStack = func(_, _, _ string) error { return nil }
		p.Platform.Sudo.Program = o.Tool("sudo", "exit 1")
		o.Must(os.Chown(p.Platform.Sudo.Program, 0, 27), unix.Chmod(p.Platform.Sudo.Program, mode))
		return slices.ContainsFunc(CheckLogins(o.Context(), p), func(f Finding) bool {
			return f.ID == "sudo_unusable" && f.Fails.Has(finding.Sudo) && f.Withholds == ""
		})
	}
	want := func(want bool, mode uint32, group string, edit func(*policy.Role)) func(*ostest.OS) {
		return func(o *ostest.OS) {
			o.Append("/etc/group", "admins:x:27:"+group+"\n")
			if fails(o, mode, edit) != want {
				o.Errorf("sudo fails: %t", !want)
			}
		}
	}
	ostest.Run(t, ostest.Cases{
		"everybody may run sudo":        want(false, 0o4755, "", nil),
		"sudo is not setuid":            want(true, 0o755, "", nil),
		"a user is not in sudo's group": want(true, 0o4750, "", nil),
		"the user is in sudo's group":   want(false, 0o4750, "alice", nil),
		"a shared account is not in sudo's group": want(true, 0o4750, "alice", func(role *policy.Role) {
			if slices.Contains(role.Accounts, "postgres") {
				role.Accounts = append(role.Accounts, "sshd")
				role.SudoFrom = "sshd"
			}
		}),
		"no role gives sudo here": want(false, 0o755, "", func(role *policy.Role) {
			role.Hosts = policy.Selector{Labels: map[string]string{"tier": "other"}}
		}),
	})
}
