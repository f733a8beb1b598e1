//go:build root

package sshd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest/ostest"
)

func TestDirectivesAreReadInSSHDOrder(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"main": "# Port 1\nInclude " + dir +
			"/*.conf\n\"UsePAM\" no\nMatch User a\n  ChallengeResponseAuthentication=yes # why\nInclude " + dir +
			"/last\nport 2\nMatch all\nPort\t3\n",
		"a.conf": "Match Address 10.0.0.0/8\nPort 4\n", "b.conf": "Port 5\n", "last": "Port 6\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got, err := ReadConfig(filepath.Join(dir, "main"))
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, d := range got {
		lines = append(lines, filepath.Base(d.Where())+": "+d.Keyword+" "+d.Value+" ["+d.Match+"]")
	}
	want := []string{"a.conf line 2: port 4 [Address 10.0.0.0/8]", "b.conf line 1: port 5 []",
		"main line 3: usepam no []",
		"main line 5: kbdinteractiveauthentication yes [User a]", "last line 1: port 6 [User a]",
		"main line 7: port 2 [User a]", "main line 9: port 3 [all]"}
	if diff := cmp.Diff(want, lines); diff != "" {
		t.Error(diff)
	}
}

// If another line of sshd's configuration trusts our CA file for other accounts, the file must have no key.
func TestOurCAFileHasNoKeyWhileSSHDAlsoTrustsItForOtherAccounts(t *testing.T) {
	const ca = "ssh-ed25519 AAAA"
	for sentence, c := range map[string]struct {
		line Directive
		lent bool
	}{
		"our own line": {Directive{File: configfiles.SSHDDropIn, Keyword: "trustedusercakeys", Value: configfiles.CAFile}, false},
		"another's CA": {Directive{File: configfiles.SSHDConfig, Keyword: "trustedusercakeys", Value: "/etc/ssh/other.pub"},
			false},
		"ours for others": {Directive{File: configfiles.SSHDConfig, Keyword: "trustedusercakeys", Value: configfiles.CAFile}, true},
		"ours in a Match": {Directive{File: "/etc/x", Keyword: "trustedusercakeys", Value: configfiles.CAFile, Match: "User al"},
			true},
		"something else": {Directive{File: configfiles.SSHDConfig, Keyword: "authorizedkeysfile", Value: configfiles.CAFile}, false},
	} {
		p := configfiles.Plan{CAs: []statement.Key{ca}, CAFileShared: Config{c.line}.SharesCAFile()}
		if p.CAFileShared != c.lent || strings.Contains(p.CAKeys(), ca) == c.lent {
			t.Errorf("%s: lent %v, the file says %q", sentence, p.CAFileShared, p.CAKeys())
		}
	}
}

// sshd skips names that begin with a dot. An editor's lock file is a link to nothing, and does not make the
// configuration unreadable.
func TestEditorLockFilesAreSkipped(t *testing.T) {
	dir := t.TempDir()
	err := errors.Join(os.WriteFile(filepath.Join(dir, "a.conf"), []byte("Port 1\n"), 0o600),
		os.Symlink("root@db1.1234:1", filepath.Join(dir, ".#a.conf")),
		os.WriteFile(filepath.Join(dir, ".b.conf"), []byte("Port 2\n"), 0o600),
		os.Mkdir(filepath.Join(dir, ".c"), 0o700),
		os.WriteFile(filepath.Join(dir, ".c", "c.conf"), []byte("Port 3\n"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	for patterns, want := range map[string]string{"*.conf": "1", ".*.conf": "", "*/*.conf": "", ".c/*.conf": "3",
		".b.conf": "2"} {
		main := filepath.Join(t.TempDir(), "main")
		if err := os.WriteFile(main, []byte("Include "+dir+"/"+patterns+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		all, err := ReadConfig(main)
		if patterns == ".*.conf" {
			if err == nil {
				t.Error("a pattern that begins with a dot finds the lock")
			}
			continue
		}
		var got []string
		for _, d := range all {
			got = append(got, d.Value)
		}
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s: %q, %v, want %q", patterns, got, err, want)
		}
	}
}

func TestIncludeHandlesRelativePathsDepthLimitAndBadPatterns(t *testing.T) {
	ostest.Run(t, ostest.Cases{
		"a relative path is below /etc/ssh": func(o *ostest.OS) {
			o.Write(configfiles.SSHDDropIn, "Port 1\n")
			for line, want := range map[string]bool{"Include sshd_config.d/*.conf": true,
				"Include other/*.conf": false} {
				o.Write(configfiles.SSHDConfig, "Port 2\n"+line)
				if all, err := ReadConfig(configfiles.SSHDConfig); err != nil || all.IncludesOurs() != want {
					o.Errorf("%s: %v, %v", line, all, err)
				}
			}
		},
		"sshd follows 16 levels": func(o *ostest.OS) {
			for n := range 17 {
				o.Write(fmt.Sprint("/etc/ssh/", n), fmt.Sprint("Include ", n+1))
			}
			_, err := ReadConfig("/etc/ssh/0")
			o.Must(err)
			o.Write("/etc/ssh/17", "")
			_, err = ReadConfig("/etc/ssh/0")
			o.WantError(err, "too deeply")
		},
		"a malformed pattern is not taken as no file": func(o *ostest.OS) {
			o.Write(configfiles.SSHDConfig, "Include [a")
			_, err := ReadConfig(configfiles.SSHDConfig)
			o.WantError(err, "syntax error")
		},
	})
}

func TestGlobAcceptsRelativePattern(t *testing.T) {
	if files, err := Glob("do?.go"); err != nil || len(files) != 1 {
		t.Error(files, err)
	}
}
