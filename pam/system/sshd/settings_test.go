package sshd

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/pam/enforce/configfiles"
)

func TestSettingsAcceptKeywordsInAnyCase(t *testing.T) {
	s := ParseSettings("UsePAM yes\nhostkey /a\nHostKey /B\n\nforcecommand /bin/x  -y\nPermitRootLogin without-password\n")
	if s.Get("usepam") != "yes" || s.Get("HOSTKEY") != "/a" || !slices.Equal(s.All("HostKey"), []string{"/a", "/B"}) ||
		s.Get("ForceCommand") != "/bin/x  -y" || s.Get("Missing") != "" {
		t.Errorf("%q", s)
	}
	if !SameValue(s.Get("PermitRootLogin"), "prohibit-password") || !SameValue("", "none") || SameValue("", "yes") {
		t.Error("values are not compared as sshd prints them")
	}
}

func TestKeywordThatSSHDRenamedOrLacksDoesNotCountAsADifference(t *testing.T) {
	for _, printed := range []string{"pubkeyacceptedkeytypes", "PubkeyAcceptedAlgorithms"} {
		s := ParseSettings(printed + " ssh-ed25519\n")
		if s.Get("PubkeyAcceptedKeyTypes") != "ssh-ed25519" || s.Get("PubkeyAcceptedAlgorithms") != "ssh-ed25519" {
			t.Errorf("%s: %q", printed, s)
		}
		if !SameValue(s.Get("GSSAPIAuthentication"), "no") {
			t.Error("a feature that sshd lacks counts as on")
		}
		if SameValue(s.Get("TrustedUserCAKeys"), "/ca") || SameValue("yes", "no") ||
			SameValue("yes", "prohibit-password") || SameValue("without-password", "no") {
			t.Error("a setting that differs counts as the same")
		}
	}
}

func TestLimitOnKeyQueriesIsStrippedFromPubkeyAuthOptions(t *testing.T) {
	for _, want := range []string{"none", "touch-required verify-required"} {
		if got := ParseSettings("PubkeyAuthOptions " + want + " max-pk-ok:6\n").Get("PubkeyAuthOptions"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestLimitOnKeyQueriesIsNotStrippedFromOtherSettings(t *testing.T) {
	if got := ParseSettings("ForceCommand a max-pk-ok:6\n").Get("ForceCommand"); got != "a max-pk-ok:6" {
		t.Error(got)
	}
}

func TestSSHDIsQueriedWithTheServersOwnCommandLineOptions(t *testing.T) {
	s := Server{SSH: configfiles.SSH{PrivsepDir: t.TempDir()},
		Args: []string{"-f", "/dev/null", "-o", "NoSuchKeyword 1"}}
	if got := s.String(); got != "sshd -f /dev/null -o 'NoSuchKeyword 1'" {
		t.Error(got)
	}
	if got := s.Options(); len(got) != 1 || got[0].Keyword != "nosuchkeyword" {
		t.Error(got)
	}
	if got, err := s.Settings(t.Context(), "root", Local()); err == nil {
		t.Errorf("an sshd that refuses its options has the settings %q", got)
	}
}

// No line is lost, and the case of a keyword changes nothing.
func FuzzParseSettings(f *testing.F) {
	f.Add("port 22\nAllowUsers a\nallowusers b c\n\n \nbare\r\n")
	f.Fuzz(func(t *testing.T, output string) {
		settings := ParseSettings(output)
		values := 0
		for _, all := range settings {
			values += len(all)
		}
		for line := range strings.Lines(output) {
			keyword, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			if keyword == "" {
				continue
			}
			values--
			if strings.Contains(value, " max-pk-ok:") {
				continue
			}
			if !slices.Contains(settings.All(keyword), value) || !slices.Contains(settings[presentName(keyword)], value) {
				t.Errorf("%q is missing from %q", line, settings)
			}
		}
		if values != 0 {
			t.Errorf("%d values come from no line", values)
		}
	})
}
