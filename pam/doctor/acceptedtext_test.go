package doctor

import (
	"os"
	"strings"
	"testing"
)

// A finding that host.yaml accepts is reported as a standing privilege, and brokers raise an alert when its text
// changes. So rewording one of these would raise an alert for every upgraded host that accepts it. The test reads the
// source, because most of these checks examine the machine's own /etc.
func TestTextOfAcceptableFindingsIsUnchangedAcrossReleases(t *testing.T) {
	for file, texts := range map[string][]string{
		"custodians.go": {"custodians cannot enter by ssh as ", " from some addresses: ", "%s for %s is %q, not %q"},
		"owners.go": {"%s belongs to uid %d, who can rewrite it",
			"%s has mode %04o, so accounts other than root can write to it"},
		"pamservices.go": {`\" may end `, " phase before pam_pim.so is called", " does not call pam_pim.so in its ",
			" does not ", "call pam_pim.so first", "call pam_pim.so"},
		"sshdcheck/check.go": {" (process ", ") lets people in without asking pim-ssh"},
		"sshdcheck/grantonly.go": {"%s: %s for %s is %q, not %q",
			" does not include ", " includes ", " for some connections only",
			"%s: %s %s, in Match %s, is read before %s and overrules it"},
		"sudoers.go": {": its last line is ", ", which could override the rule that denies everything",
			" is read after zz-pim-ssh and could override it"},
		"sudorules.go": {"Defaults %s (%v) in sudoers changes how sudo asks PAM about commands", "a sudo rule for ",
			" comes after the rule that denies everything, and has no end"},
		"health/watch.go":            {", at "},
		"../enforce/schedulers.go":   {" lets ", " schedule jobs that outlive a window"},
		"../enforce/userservices.go": {" keeps its user manager; services that a session starts in it outlive the window"},
		"../system/sshd/refusal.go": {"sshd's DenyUsers ", "sshd's DenyGroups ", " keeps it out",
			"sshd's AllowUsers does not name it", "sshd's AllowGroups names none of its groups"},
	} {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range texts {
			if !strings.Contains(string(source), `"`+text+`"`) {
				t.Errorf("%s no longer has the text %q", file, text)
			}
		}
	}
}
