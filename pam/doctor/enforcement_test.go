//go:build root

package doctor

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest/ostest"
)

// enrolled returns an enrolled host that is not enforcing yet. Its PAM stack refuses every account.
func enrolled(o *ostest.OS, edit func(*policy.Document)) HostState {
	return HostState{Platform: o.Platform, Chain: brokertest.New(o, edit).Chain, Now: time.Now,
		Host:    broker.Host{Name: "db1", Labels: map[string]string{"tier": "db"}},
		Account: func(string, string) error { return errors.New("refused") }}
}

// withoutRoles is like enrolled, but no role selects the host.
func withoutRoles(o *ostest.OS) HostState {
	return enrolled(o, func(doc *policy.Document) {
		for name, role := range doc.Roles {
			role.Hosts = policy.Selector{Labels: map[string]string{"tier": "other"}}
			doc.Roles[name] = role
		}
	})
}

// enforced is like enrolled, but has also run enforce on the host.
func enforced(o *ostest.OS) HostState {
	p := enrolled(o, nil)
	o.Write(configfiles.EnforcingDir+"/root", "")
	_, err := p.host().Apply(o.Context(), func(context.Context, enforce.Host) []Finding { return nil })
	o.Must(err)
	return p
}

// withoutPackageFiles removes the findings about missing files, which occur because our package is not installed.
func withoutPackageFiles(found []Finding) []Finding {
	return slices.DeleteFunc(found, func(f Finding) bool { return f.ID == finding.FileMissing })
}

func wantReport(o *ostest.OS, p HostState, mode string, want ...string) {
	o.Helper()
	r := CheckEnforcement(o.Context(), p)
	o.WantFindings(withoutPackageFiles(r.Findings), want...)
	if r.Mode != mode || r.Policy != 1 {
		o.Errorf("mode %s, revision %d", r.Mode, r.Policy)
	}
}

// The real sshd, visudo and cvtsudoers read what enforce wrote.
func TestDoctorPassesCleanEnforcingHostAndReportsTampering(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"an enforcing host": func(o *ostest.OS) {
			p := enforced(o)
			wantReport(o, p, "enforcing")
			o.Append(configfiles.SudoersDropIn, "alice ALL=(ALL) ALL\n")
			p.Exempt = []configfiles.Exempt{{Account: "alice", As: "root", Commands: []policy.Command{"/bin/id"}}}
			p.Account = func(string, string) error { return nil }
			wantReport(o, p, "enforcing", "exemption_refused", "file_changed", "sudoers_rule_behind_deny",
				"pam_lets_pass")
		},
		"a host that keeps its own log level": func(o *ostest.OS) {
			o.Append(configfiles.SSHDConfig, "LogLevel DEBUG\n")
			wantReport(o, enforced(o), "enforcing")
		},
		"without sudo's answer, only the text of our sudoers file is not judged": func(o *ostest.OS) {
			p := enforced(o)
			p.Platform.Sudo = configfiles.Sudo{Visudo: "/usr/bin/false"}
			o.Append(configfiles.SudoersDropIn, "# changed\n")
			o.Append(configfiles.CAFile, "# changed\n")
			wantReport(o, p, "enforcing", "file_changed "+configfiles.CAFile, "sudoers_refused")
			o.Remove(configfiles.SudoersDropIn)
			wantReport(o, p, "enforcing", "file_changed "+configfiles.CAFile, "file_gone", "sudoers_refused")
		},
	})
}

func TestDoctorReportsAnUnreadablePasswdFileOnAnEnforcingHost(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"an observing host": func(o *ostest.OS) { wantReport(o, enrolled(o, nil), "observing") },
		"accounts cannot be read": func(o *ostest.OS) {
			o.Write(configfiles.EnforcingDir+"/root", "")
			o.Remove("/etc/passwd")
			wantReport(o, enrolled(o, nil), "enforcing", "unread /etc/passwd")
			wantReport(o, withoutRoles(o), "enforcing", "unread /etc/passwd")
		},
	})
}

func TestDoctorReportsCheckThatCannotFinishAsFinding(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"the package tool fails without a word": func(o *ostest.OS) {
			p := enrolled(o, nil)
			p.Platform.Packages.Verify = []string{"/usr/bin/false"}
			o.WantFindings(checkPackageFiles(o.Context(), p), "package_unknown")
		},
		"the sockets cannot be listed": func(o *ostest.OS) {
			o.Remove("/proc/self/ns")
			o.WantFindings(checkListening(o.Context(), enrolled(o, nil)), "unread")
		},
		"the free space is unknown": func(o *ostest.OS) {
			o.MakeUnreadable("/var/state")
			o.WantFindings(checkDiskSpace(o.Context(), HostState{AgentDir: "/var/state", RunDir: "/run/missing"}), "unread /var/state")
		},
		"root's password cannot be looked up": func(o *ostest.OS) {
			o.WantFindings(CheckConsole(o.Context(), configfiles.Plan{}, time.Now()), "console_closed")
		},
		"the host keys cannot be read": func(o *ostest.OS) {
			o.WantFindings(CheckLogins(o.Context(), withoutRoles(o)), "unread /etc/ssh") // ssh-keygen is not installed
		},
	})
}
