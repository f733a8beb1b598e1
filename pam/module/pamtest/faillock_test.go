//go:build root

package pamtest

import (
	"strings"
	"testing"

	"pim-ssh/pam/enforce/configfiles"
)

func TestSudoWithoutGrantDoesNotCountAsFaillockFailure(t *testing.T) {
	s := newInstalledSandbox(t)
	s.write("/etc/pam.d/common-auth", "auth requisite pam_faillock.so preauth\nauth sufficient pam_unix.so nodelay\n"+
		"auth [default=die] pam_faillock.so authfail\n", 0o644)
	for _, file := range []string{"/etc/pam.d/sudo", "/etc/pam.d/sudo-i"} {
		s.write(file, configfiles.WithNoPasswordLine(s.read(file)), 0o644)
	}
	s.write("/etc/sudoers", "Defaults !fqdn, !lecture, passwd_tries=1\nalice ALL=(ALL:ALL) ALL\n", 0o440)
	failures := func() int { return strings.Count(s.run("faillock", "--user", "alice").out, " V\n") }

	if got := s.runAs(aliceUID, "sh", "-c", "echo secret | sudo -kS id && ! echo | sudo -kS id"); got.code != 0 ||
		failures() != 1 {
		t.Fatalf("a host that observes asks and counts as before: %d failures, exit %d: %s", failures(), got.code, got.out)
	}
	s.enforce()
	for _, line := range []string{"echo | sudo -S id", "echo wrong | sudo -Si", "echo secret | sudo -S id", "sudo id",
		"echo | sudo -Sv", "echo | sudo -Sl"} {
		got := s.runAs(aliceUID, "sh", "-c", line)
		if got.code != 1 || failures() != 1 || !strings.Contains(got.out, "no grant lets you do this") ||
			strings.Contains(got.out, "password for") {
			t.Errorf("%s: %d failures, exit %d: %s", line, failures(), got.code, got.out)
		}
	}
}
