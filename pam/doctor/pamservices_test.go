//go:build root

package doctor

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest/ostest"
)

func TestPAMLinesThatCanSkipOurModuleAreReported(t *testing.T) {
	const account, session = "account required pam_pim.so", "session required pam_pim.so"
	for sentence, c := range map[string]struct {
		phase   string
		lines   []string
		reached bool
	}{
		"nothing before us":           {"account", []string{account}, true},
		"never asked":                 {"account", []string{"account required pam_unix.so"}, false},
		"asked in another phase only": {"session", []string{account}, false},
		"required before us":          {"account", []string{"account required pam_nologin.so", account}, true},
		"sufficient before us":        {"account", []string{"account sufficient pam_ldap.so", account}, false},
		"a jump before us": {"account",
			[]string{"account [success=1 default=ignore] pam_x.so", account}, false},
		"done before us": {"account", []string{"account [default=done] pam_x.so", account}, false},
		"a refusal that ends is a refusal": {"account",
			[]string{"account requisite pam_x.so", "account [success=ok default=die] pam_x.so", account}, true},
		"a failed session is passed over": {"session", []string{"session requisite pam_x.so", session}, false},
		"so is one that dies": {"session",
			[]string{"session [success=ok default=die] pam_x.so", session}, false},
		"pam_selinux as Debian has it": {"session",
			[]string{"session [success=ok ignore=ignore module_unknown=ignore default=bad] pam_selinux.so close",
				session}, true},
		"Debian's own beginning": {"session", append(append([]string{}, configfiles.Debian().PAM.SessionStart...), session),
			true},
		"the line for custodians": {"account",
			[]string{strings.TrimSpace(configfiles.CustodianLine("account")), account}, true},
		"Debian's own beginning without deny": {"session",
			[]string{configfiles.Debian().PAM.SessionStart[0], configfiles.Debian().PAM.SessionStart[2], session}, false},
		"optional for us is not required": {"session", []string{"session optional pam_pim.so"}, false},
	} {
		var lines []pamLine
		for _, text := range c.lines {
			lines = append(lines, pamLine{"/etc/pam.d/x", text})
		}
		if got := verifyPhase(configfiles.Debian().PAM, "x", c.phase, lines); (got == nil) != c.reached {
			t.Errorf("%s: %v", sentence, got)
		}
	}
}

func TestRHELDefaultPAMLinesAreNotReportedAsBypass(t *testing.T) {
	ours := pamLine{"/etc/pam.d/system-auth", "account required pam_pim.so"}
	deny := "account required pam_deny.so"
	for sentence, c := range map[string]struct {
		service string
		lines   []pamLine
		fine    bool
	}{
		"su lets root pass": {"su", []pamLine{{"/etc/pam.d/su", rootShortcut}, ours}, true},
		"so does su -l":     {"su-l", []pamLine{{"/etc/pam.d/su", rootShortcut}, ours}, true},
		"no other line may end su": {"su",
			[]pamLine{{"/etc/pam.d/su", "account sufficient pam_permit.so"}, ours}, false},
		"in sshd the same line lets all in":  {"sshd", []pamLine{{"/etc/pam.d/sshd", rootShortcut}, ours}, false},
		"a service without a file is denied": {"doas", []pamLine{{otherService, deny}}, true},
		"but grants need sudo":               {"sudo", []pamLine{{otherService, deny}}, false},
		"a line before the denial": {"doas",
			[]pamLine{{otherService, "account sufficient pam_unix.so"}, {otherService, deny}}, false},
	} {
		if got := verifyPhase(configfiles.RHEL().PAM, c.service, "account", c.lines); (got == nil) != c.fine {
			t.Errorf("%s: %v", sentence, got)
		}
	}
}

func TestMissingOrMisplacedPAMLinesForOurModuleAreReported(t *testing.T) {
	const (
		dir              = "/etc/pam.d/"
		account, session = "account required pam_pim.so\n", "session required pam_pim.so\n"
		systemd          = "session optional pam_systemd.so\n"
	)
	// with checks a host whose services call the module themselves, so that each file gives its own findings.
	with := func(pam configfiles.PAM, files map[string]string, want ...string) func(*ostest.OS) {
		return func(o *ostest.OS) {
			for _, name := range []string{"sshd", "sudo", "other", pam.AccountStack, pam.SessionStack} {
				o.Write(dir+name, account+session)
			}
			o.Write(dir+pam.NoninteractiveStack, session)
			for name, text := range files {
				o.Write(dir+name, text)
				if text == "unreadable" {
					o.MakeUnreadable(dir + name)
				}
			}
			pam.VendorDir = o.Platform.PAM.VendorDir
			o.WantFindings(checkerOf(configfiles.Plan{Platform: configfiles.Platform{PAM: pam}}).verifyPAM(), want...)
		}
	}
	debian := func(name, text string, want ...string) func(*ostest.OS) {
		return with(configfiles.Debian().PAM, map[string]string{name: text}, want...)
	}
	chain := func(levels int) map[string]string {
		files := map[string]string{"su": "@include 1", fmt.Sprint(levels): account}
		for n := 1; n < levels; n++ {
			files[fmt.Sprint(n)] = fmt.Sprint("@include ", n+1)
		}
		return files
	}
	ostest.Run(t, ostest.Cases{
		"another phase first": debian("common-account", "# why\n\nauth required pam_unix.so\n"+account),
		"an account line first": debian("common-account", "-account required pam_unix.so\n"+account,
			"pam_common"),
		"an include first":             debian("common-account", "@include other\n"+account, "pam_common"),
		"no account line":              debian("common-account", "", "pam_common"),
		"no session line":              debian("common-session", "", "pam_common"),
		"pam_systemd first":            debian("common-session", configfiles.InsideLine+systemd+session, "pam_common"),
		"no noninteractive line":       debian("common-session-noninteractive", "", "pam_common"),
		"pam_systemd on Debian's sudo": debian("common-session-noninteractive", session+systemd),
		"an unreadable shared stack":   debian("common-session", "unreadable", "unread"),
		"an unreadable service":        debian("su", "unreadable", "unread"),
		"a missing include":            debian("su", "@include /nowhere\n"+account, "unread"),
		"an include":                   debian("su", "account include other\n"),
		"a substack":                   debian("su", "account substack other\n"),
		"lines that libpam cannot use": debian("su",
			"@include\naccount\naccount include\nauth sufficient pam_x.so\n"+account),
		"capitals in brackets are kept": debian("su", "account [success=OK] pam_x.so\n"+account,
			"pam_ends_before_ours"),
		"16 levels": with(configfiles.Debian().PAM, chain(16)),
		"17 levels": with(configfiles.Debian().PAM, chain(17), "unread"),
		"RHEL":      with(configfiles.RHEL().PAM, nil),
		"pam_systemd on RHEL's sudo": with(configfiles.RHEL().PAM,
			map[string]string{"system-auth": session + systemd}, "pam_common"),
	})
}
