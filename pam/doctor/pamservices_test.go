package doctor

import (
	"testing"

	"pim-ssh/pam/enforce/configfiles"
)

func TestPAMLinesThatEndAPhase(t *testing.T) {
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

func TestRHELsOwnLinesEndNoPhaseForOthers(t *testing.T) {
	ours, deny := pamLine{"/etc/pam.d/system-auth", "account required pam_pim.so"}, "account required pam_deny.so"
	for sentence, c := range map[string]struct {
		service string
		lines   []pamLine
		fine    bool
	}{
		"su lets root pass":                  {"su", []pamLine{{"/etc/pam.d/su", rootShortcut}, ours}, true},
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
