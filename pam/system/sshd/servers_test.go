package sshd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/pam/enforce/configfiles"
)

func TestConfigOptionsReadsLikeSSHD(t *testing.T) {
	for cmdline, want := range map[string][]string{
		"sshd: /usr/sbin/sshd -D [listener] 0 of 10-100 startups\x00":                {},
		"sshd: /usr/sbin/sshd -D -f /etc/ssh/two [listener] 1 of 10-100 startups":    {"-f", "/etc/ssh/two"},
		"sshd: /usr/sbin/sshd -Df/etc/ssh/two -p 2222 [listener] 0 of 10-100 startu": {"-f", "/etc/ssh/two"},
		"/usr/sbin/sshd\x00-D\x00-o\x00UsePAM=no\x00-oPort=1\x00": {"-o", "UsePAM=no", "-o",
			"Port=1"},
		"sshd: /usr/sbin/sshd -E -f -f /two [listener] 0": {"-f", "/two"},
		"sshd: /usr/sbin/sshd -D -o AuthorizedKeysCommand /keys %u %f -o UsePAM yes [listener] 0": {"-o",
			"AuthorizedKeysCommand /keys %u %f", "-o", "UsePAM yes"},
		"/usr/sbin/sshd\x00-o\x00UsePAM no\x00$SSHD_OPTS": {"-o", "UsePAM no"},
		"sshd: alice [priv]\x00":                          {},
		"sshd: alice@pts/0\x00":                           {},
	} {
		if diff := cmp.Diff(want, append([]string{}, configOptions(serverWords([]byte(cmdline)))...)); diff != "" {
			t.Errorf("%q: %s", cmdline, diff)
		}
	}
}

// systemd is asked for all services only if a unit other than Debian's names an sshd.
func TestOnlyPackagedSSHD(t *testing.T) {
	for name, c := range map[string]struct {
		file, text string
		link       string
		only       bool
	}{
		"nothing else":                  {only: true},
		"a unit of something else":      {file: "x.service", text: "ExecStart=/bin/id", only: true},
		"another sshd's":                {file: "x.service", text: "ExecStart=/opt/sbin/sshd -f /x"},
		"a line added to Debian's":      {file: "ssh.service.d/x.conf", text: "ExecStart=\nExecStart=/sbin/sshd -f/x"},
		"a unit that starts after sshd": {file: "x.service", text: "# needs sshd\nAfter=sshd.service", only: true},
		"a command on its second line":  {file: "x.service", text: "After=sshd.service\nExecStart=\\\n /sbin/sshd"},
		"a masked unit":                 {file: "x.service", link: "/dev/null", only: true},
		"a link to a unit that is gone": {file: "x.service", link: "/nowhere", only: true},
		"a text that is no unit":        {file: "README", text: "sshd", only: true},
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, c.file)
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		switch {
		case c.link != "":
			err = errors.Join(err, os.Symlink(c.link, path))
		case c.file != "":
			err = errors.Join(err, os.WriteFile(path, []byte(c.text), 0o644))
		}
		if err != nil {
			t.Fatal(err)
		}
		if got := onlyPackagedSSHD(configfiles.Debian(), []string{"/nowhere", dir}); got != c.only {
			t.Errorf("%s: only Debian's sshd %v, want %v", name, got, c.only)
		}
	}
}

// The title of a running sshd has lost the quotes that its unit has.
func TestArgumentsWithBlanksStayWhole(t *testing.T) {
	for _, command := range []string{"/usr/share/ec2-instance-connect/eic_run_authorized_keys %u %f", "/keys -f %f",
		"/keys --user %u  -o x", "/keys $HOME"} {
		want := []string{"-o", "AuthorizedKeysCommand " + command, "-f", "/etc/ssh/two configs", "-o", "UsePAM=yes"}
		unit := append([]string{"/usr/sbin/sshd", "-D"}, want[:4]...)
		title := serverWords([]byte("sshd: " + strings.Join(unit, " ") + " -oUsePAM=yes [listener] 0 of 10-100 startups"))
		if diff := cmp.Diff(want, configOptions(rejoin(title, [][]string{append(unit, "$SSHD_OPTS")}))); diff != "" {
			t.Errorf("%s: %s", command, diff)
		}
	}
}

// A unit of ours that named sshd would make every host ask systemd for all services, at each check.
func TestOurUnitsNameNoSSHD(t *testing.T) {
	units, err := filepath.Glob("../../../packaging/systemd/*.service")
	if err != nil || len(units) == 0 {
		t.Fatal("no units:", err)
	}
	for _, unit := range units {
		if err := namesNoSSHD(configfiles.Debian(), unit); err != nil {
			t.Error(err)
		}
	}
}
