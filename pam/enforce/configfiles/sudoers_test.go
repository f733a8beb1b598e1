package configfiles

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
)

func TestSudoersOmitsOnlySettingsThatSudoDoesNotSupport(t *testing.T) {
	p := db1(Debian(), backup)
	p.Breakglass = &policy.Breakglass{}
	rules := slices.DeleteFunc(slices.Collect(strings.Lines(p.Sudoers())),
		func(line string) bool { return strings.HasPrefix(line, "Defaults") })
	p.UnknownSudoSettings = SudoSettings()
	if got := p.Sudoers(); got != strings.Join(rules, "") {
		t.Errorf("for a sudo without settings:\n%s", got)
	}
	p.UnknownSudoSettings = []string{"!intercept", "!log_passwords"}
	for _, want := range []string{"\nDefaults!ALL pam_acct_mgmt, pam_session, pam_setcred\n",
		"\nDefaults:breakglass log_output, !log_stdout,"} { // without log_input, which would record passwords
		if got := p.Sudoers(); !strings.Contains(got, want) {
			t.Errorf("no %q in:\n%s", want, got)
		}
	}
}
