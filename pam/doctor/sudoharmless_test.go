package doctor

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Each text is appended to sudoers, and is also a file that sorts after ours.
func TestOnlyHarmlessSettingsMayFollowOurSudoRules(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(t.TempDir(), "sudoers")
	for text, harmless := range map[string]bool{
		"# a comment":      true,
		"Defaults use_pty": true,
		"Defaults\tlogfile=\"/var/log/sudo.log\" # CIS\n\nDefaults env_reset, timestamp_timeout=5, !visiblepw": true,
		"Defaults:nagios !requiretty":                                         true,
		"Defaults log_input, log_output, log_year, log_host, log_format=json": true,
		"Defaults env_keep += EDITOR, secure_path=/bin, umask=0077, !fqdn":    true,
		"Defaults !targetpw, !rootpw, !runaspw, pam_service=sudo":             true,
		`Defaults passwd_tries=3, passprompt="Password: "`:                    true,

		"alice ALL=(ALL) ALL":                   false,
		"alice ALL=(ALL) ALL\nDefaults use_pty": false,
		"#1000 ALL=(ALL) ALL":                   false,
		"Defaults_admin ALL=(ALL) ALL":          false,
		"@include /etc/more":                    false,
		"#includedir /etc/more":                 false,
		"Defaults requiretty":                   false,
		"Defaults use_pty, !pam_acct_mgmt":      false,
		"Defaults use_pty, \\\n  setenv":        false,
		"Defaults mailto=a\\\nDefaults use_pty": false,
		"Defaults use_pty # \\":                 false,
		"Defaults !log_ttyout":                  false,
		"Defaults !log_allowed":                 false,
		"Defaults iolog_dir=/tmp":               false,
		"Defaults!/bin/sh pam_service=other":    false,
		"Defaults targetpw":                     false,
		"Defaults noexec":                       false,
		"Defaults intercept":                    false,
		"Defaults !log_output":                  false,
		"Defaults use_pty ALL=(ALL) ALL":        false,
	} {
		if err := errors.Join(os.WriteFile(file, []byte("root ALL=(ALL) ALL\n@includedir "+dir+"\n"+text+"\n"), 0o600),
			os.WriteFile(dir+"/zzz", []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		var want []string
		if !harmless {
			want = []string{"sudoers_last_line", "sudoers_after_ours"}
		}
		found := verifySudoers(file, dir+"/zz-pim-ssh")
		if !slices.Equal(ids(found), want) {
			t.Errorf("%q: %+v", text, found)
		} else if first, _, _ := strings.Cut(text, "\n"); first == "alice ALL=(ALL) ALL" && !strings.Contains(found[0].What+found[0].Next, first) {
			t.Errorf("%+v does not name the line", found[0])
		}
	}
}
