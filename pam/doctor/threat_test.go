package doctor

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"pim-ssh/pam/enforce/configfiles"
)

// Grants end while the host is checked. A rule file whose window file is gone meanwhile is no finding; a finding would
// end everybody's sessions.
func TestThreat_GrantThatEndsDuringACheckDoesNotCauseAFinding(t *testing.T) {
	rules := t.TempDir()
	windows := t.TempDir()
	file := func(n int) string { return filepath.Join(rules, fmt.Sprintf("g-%04d", n)) }
	window := func(n int) string { return filepath.Join(windows, fmt.Sprintf("%04d.json", n)) }
	const many = 2000
	for n := range many {
		if err := errors.Join(os.WriteFile(window(n), nil, 0o600), os.WriteFile(file(n), nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	ended := make(chan error)
	go func() {
		var err error
		for n := many - 1; n >= 0; n-- {
			err = errors.Join(err, os.Remove(file(n)), os.Remove(window(n)))
		}
		ended <- err
	}()
	for {
		if found := verifyRuleFiles(rules, windows); len(found) > 0 {
			t.Fatalf("%d findings, the first: %s", len(found), found[0].What)
		}
		select {
		case err := <-ended:
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(file(1), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			if found := verifyRuleFiles(rules, windows); len(found) != 1 || found[0].ID != "sudoers_of_no_grant" {
				t.Errorf("a file without a grant: %v", found)
			}
			return
		default:
		}
	}
}

// libpam ignores case. A line that ends a phase before ours must be found in any case.
func TestThreat_PAMLinesInCapitalsAreFound(t *testing.T) {
	dir := t.TempDir()
	for sentence, c := range map[string]struct {
		text    string
		reached bool
	}{
		"a phase":      {"Account sufficient pam_permit.so\naccount required pam_pim.so\n", false},
		"an include":   {"ACCOUNT INCLUDE " + filepath.Join(dir, "permits") + "\naccount required pam_pim.so\n", false},
		"another file": {"@INCLUDE " + filepath.Join(dir, "permits") + "\naccount required pam_pim.so\n", false},
		"ours":         {"ACCOUNT Required pam_pim.so\n", true},
	} {
		file := filepath.Join(dir, "service")
		if err := errors.Join(os.WriteFile(file, []byte(c.text), 0o644),
			os.WriteFile(filepath.Join(dir, "permits"), []byte("ACCOUNT sufficient pam_permit.so\n"),
				0o644)); err != nil {
			t.Fatal(err)
		}
		lines, err := readPhase(configfiles.Debian().PAM, "../.."+file, "account", 0)
		if err != nil {
			t.Fatal(err)
		}
		if p := verifyPhase(configfiles.Debian().PAM, "service", "account", lines); (p == nil) != c.reached {
			t.Errorf("%s: %q: %v", sentence, lines, p)
		}
	}
	for _, line := range []string{"SESSION optional pam_systemd.so",
		"session optional /usr/lib/security/pam_systemd.so", "-Session optional pam_systemd.so"} {
		if !configfiles.CallsSystemd(line) {
			t.Errorf("%q moves sessions out of their units", line)
		}
	}
}

// pam_systemd before our line, with another control or path, moves sessions out of their grant's unit.
func TestThreat_MisplacedPAMSystemdLinesAreFoundInAnyForm(t *testing.T) {
	ours := []string{"session required pam_pim.so", "session [success=1 default=ignore] pam_pim.so inside",
		"session optional pam_systemd.so"}
	if !hasInsideLines(ours) || !hasInsideLines(ours[:2]) {
		t.Error("our own lines are refused")
	}
	for _, line := range []string{"session required pam_systemd.so",
		"session optional /usr/lib/x86_64-linux-gnu/security/pam_systemd.so",
		"-session optional pam_systemd.so class=user"} {
		if hasInsideLines([]string{line}) || hasInsideLines(append([]string{line}, ours...)) ||
			hasInsideLines(append(slices.Clone(ours), line)) {
			t.Errorf("%q is not seen", line)
		}
	}
}

// sudo.conf and nsswitch.conf name another policy source in a form that sudo accepts.
func TestThreat_OtherSudoPolicySourcesAreFound(t *testing.T) {
	for text, want := range map[string]int{
		"Plugin sudoers_policy sudoers.so\nPlugin sudoers_io sudoers.so\nSet disable_coredump false\n": 0,
		"plugin sudoers_policy /tmp/x.so\n":                  1,
		"Plugin innocent x.so\n":                             1,
		"Plugin sudoers_policy sudoers.so sudoers_file=/x\n": 1,
		"Plug\\\nin innocent x.so\n":                         1,
		"path PLUGIN_DIR /tmp\n":                             1,
		"Path askpass /usr/bin/ssh-askpass\n":                0,
		"sudoers: files\n":                                   0,
		"sudoers:sss files\n":                                0,
		"SUDOERS: files sss\n":                               1,
		"sudoers:files sss\n":                                1,
		"sudoers: ldap [SUCCESS=return] files\n":             1,
	} {
		file := filepath.Join(t.TempDir(), "conf")
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		lines, err := linesOf(file)
		if err != nil {
			t.Fatal(err)
		}
		if found := append(verifySudoPlugins(file, lines), verifySudoSource(file, lines)...); len(found) != want {
			t.Errorf("%q: %q", text, ids(found))
		}
	}
}
