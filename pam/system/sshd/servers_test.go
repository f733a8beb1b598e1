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

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/hosttest/ostest"
)

func TestOptionsOnSSHDsCommandLineAreParsedAsSSHDParsesThem(t *testing.T) {
	for cmdline, want := range map[string][]string{
		"sshd: /usr/sbin/sshd -D [listener] 0 of 10-100 startups\x00":                {},
		"sshd: /usr/sbin/sshd -D -f /etc/ssh/two [listener] 1 of 10-100 startups":    {"-f", "/etc/ssh/two"},
		"sshd: /usr/sbin/sshd -Df/etc/ssh/two -p 2222 [listener] 0 of 10-100 startu": {"-f", "/etc/ssh/two"},
		"/usr/sbin/sshd\x00-D\x00-o\x00UsePAM=no\x00-oPort=1\x00": {"-o", "UsePAM=no", "-o",
			"Port=1"},
		"sshd: /usr/sbin/sshd -E -f -f /two [listener] 0": {"-f", "/two"},
		"sshd: /usr/sbin/sshd -D -o AuthorizedKeysCommand /keys %u %f -o UsePAM yes [listener] 0": {"-o",
			"AuthorizedKeysCommand /keys %u %f", "-o", "UsePAM yes"},
		"/usr/sbin/sshd\x00-o\x00UsePAM no\x00$SSHD_OPTS":               {"-o", "UsePAM no"},
		"sshd: alice -f /x [priv]":                                      {},
		"/usr/sbin/sshd\x00$OPTIONS_of_it\x00-f\x00/two\x00stray\x00-p": {"-f", "/two"},
		"sshd: alice [priv]\x00":                                        {},
		"sshd: alice@pts/0\x00":                                         {},
	} {
		if diff := cmp.Diff(want, append([]string{}, configOptions(serverWords([]byte(cmdline)))...)); diff != "" {
			t.Errorf("%q: %s", cmdline, diff)
		}
	}
}

// systemd is asked for all services only if a unit other than Debian's names an sshd.
func TestUnitFilesThatStartAnotherSSHDAreDetected(t *testing.T) {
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
func TestOurSystemdUnitsDoNotMentionSSHD(t *testing.T) {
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

func wantServers(o *ostest.OS, want string) Found {
	o.Helper()
	found := Find(o.Context(), o.Platform)
	if got := fmt.Sprint(found.Servers, found.Others); got != want {
		o.Errorf("found %s, want %s", got, want)
	}
	return found
}

func TestEachSSHServerRunningAsRootIsListedOnce(t *testing.T) {
	const program = "/usr/sbin/sshd"
	listener := func(config string) string { return "sshd: " + program + " -f " + config + " [listener] 0 of 10" }
	ostest.Run(t, ostest.Cases{
		"each of root's servers is found once": func(o *ostest.OS) {
			o.AddProcess(10, program, "sshd: "+program+" -D [listener] 0 of 10")
			o.AddProcess(11, program+" (deleted)", listener("/two"))
			o.AddProcess(12, program, listener("/two"))
			o.AddProcess(13, "/usr/sbin/dropbear", "dropbear")
			o.AddProcess(14, "/usr/bin/sleep", listener("/sleep"))
			found := wantServers(o, "[sshd sshd -f /two] [{dropbear 13}]")
			o.Must(found.ProcessesErr, found.ServicesErr)
		},
		"containers, other users and connections are left out": func(o *ostest.OS) {
			o.Link(o.AddProcess(10, program, listener("/container"))+"/ns/pid", "pid:[2]")
			o.Must(os.Chown(o.AddProcess(11, program, listener("/alice")), 1000, 1000))
			o.AddProcess(12, program, "sshd: alice [priv]")
			o.Remove(o.AddProcess(13, program, "") + "/cmdline")
			if found, _, err := runningServers(); found != nil || err != nil || belongsToRoot("/proc/14") {
				o.Error(found, err)
			}
		},
		"the last argument has blanks": func(o *ostest.OS) {
			o.StartSystemd().SetCommands("ssh.service", []string{program, "-f", "/a b"})
			o.AddProcess(10, program, listener("/a b"))
			wantServers(o, "[sshd sshd -f '/a b'] []")
		},
	})
}

func TestSSHServersDefinedInSystemdServicesAreListed(t *testing.T) {
	const program = "/usr/sbin/sshd"
	withSecond := func(o *ostest.OS) *ostest.Systemd {
		o.Write("/etc/systemd/system/two.service", "ExecStart="+program)
		o.Tool("systemctl", `printf 'Id=cron.service\n\nExecStart=sshd\n\nId=two.service\nExecStart=sshd\n'`)
		return o.StartSystemd()
	}
	ostest.Run(t, ostest.Cases{
		"only the packaged units": func(o *ostest.OS) {
			o.Write("/opt/units/ssh.service", "ExecStart="+program)
			o.Write("/opt/units/ssh@.service", "ExecStart="+program)
			o.Write("/opt/units/directory.service/README", "")
			o.Link("/etc/systemd/system/sshd.service", "/opt/units/ssh.service")
			o.StartSystemd().SetCommands("ssh.service", []string{program, "-o", "UsePAM=no"})
			wantServers(o, "[sshd sshd -o UsePAM=no] []")
			o.WantCalls("")
		},
		"a second service": func(o *ostest.OS) {
			withSecond(o).SetCommands("two.service", []string{"/bin/rm", "-f", "/x"}, []string{program, "-f", "/two"})
			o.Must(wantServers(o, "[sshd sshd -f /two] []").ServicesErr)
		},
		"systemd does not answer": func(o *ostest.OS) {
			withSecond(o)
			o.WantError(Find(o.Context(), o.Platform).ServicesErr, "no such unit")
			o.FailCalls("systemctl show")
			o.WantError(Find(o.Context(), o.Platform).ServicesErr, "systemctl show")
		},
	})
}
