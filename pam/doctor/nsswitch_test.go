package doctor

import (
	"strings"
	"testing"
)

// Following a hint drops no source, and ends the finding.
func TestNsswitchHintKeepsExistingSourcesAndFixesFinding(t *testing.T) {
	check := func(line string) []Finding {
		if strings.HasPrefix(line, "sudoers") {
			return verifySudoSource("conf", [][]string{strings.Fields(line)})
		}
		return verifyGroupSources("conf", line+"\ngroup: files systemd\n")
	}
	for line, want := range map[string]string{
		"group: sss files":                       "group: sss files systemd",
		"group:sss files # systemd":              "group: sss files systemd",
		"group: files [SUCCESS=merge] ldap":      "group: files [SUCCESS=merge] ldap systemd",
		"group: systemd [SUCCESS=merge] files":   "group: files systemd",
		"group: systemd winbind files":           "group: winbind files systemd",
		"group: compat":                          "group: compat files systemd",
		"initgroups: sss files":                  "initgroups: sss files systemd",
		"sudoers: files sss":                     "sudoers: sss files",
		"sudoers: ldap [SUCCESS=return] files":   "sudoers: ldap files",
		"sudoers: sss":                           "sudoers: sss files",
		"sudoers:":                               "sudoers: files",
		"sudoers: files [NOTFOUND=return] ldap ": "sudoers: ldap files",
	} {
		if found := check(line); len(found) != 1 || !strings.HasSuffix(found[0].Next, "conf: "+want) {
			t.Errorf("%s: got %+v, want the hint %q", line, found, want)
		}
		if found := check(want); found != nil {
			t.Errorf("%s: %+v", want, found)
		}
	}
	if found := verifyGroupSources("conf", "passwd: files\n"); len(found) != 1 {
		t.Errorf("without a line for group: %+v", found)
	}
}
