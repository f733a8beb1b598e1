package ostest

import (
	"crypto/ed25519"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"

	"pim-ssh/pam/enforce/configfiles"
)

const (
	toolDir     = "/opt/bin" // the only directory in PATH
	callsFile   = "/opt/calls"
	failingFile = "/opt/failing"
	kernelProc  = "/proc/.kernel"
	ownPIDs     = "pid:[1]"

	sessionStart = "session [default=1] pam_permit.so\nsession requisite pam_deny.so\nsession required pam_permit.so\n"
	sharedStacks = "@include common-auth\n@include common-account\n@include common-session"
)

var files = map[string]string{
	"/etc/passwd": "root:x:0:0::/root:/bin/sh\nsshd:x:100:100::/run/sshd:/bin/false\n" +
		"postgres:x:110:110::/home/postgres:/bin/sh\nalice:x:1000:1000::/home/alice:/bin/sh\n",
	"/etc/group":           "root:x:0:\n",
	"/etc/hosts":           "127.0.0.1 localhost\n",
	"/etc/nsswitch.conf":   "passwd: files\ngroup: files\nhosts: files\n",
	"/etc/ssh/sshd_config": "Include /etc/ssh/sshd_config.d/*.conf\nHostKey /etc/ssh/key\nUsePAM yes\n",
	"/etc/sudoers":         "root ALL=(ALL) ALL\n@includedir /etc/sudoers.d\n",

	"/etc/pam.d/common-auth":                   "auth required pam_unix.so\n",
	"/etc/pam.d/common-account":                "account required pam_unix.so\n",
	"/etc/pam.d/common-session":                sessionStart + "session optional pam_systemd.so\n",
	"/etc/pam.d/common-session-noninteractive": sessionStart,
	"/etc/pam.d/other":                         sharedStacks + "\n",
	"/etc/pam.d/sshd":                          sharedStacks + "\nsession required pam_env.so user_readenv=1\n",
	"/etc/pam.d/sudo":                          sharedStacks + "-noninteractive\n",

	"/usr/share/pam-configs/pim-ssh":         "",
	"/usr/share/pam-configs/systemd+pim-ssh": "",
	"/proc/self/cgroup":                      "0::/system.slice/pim-hostd.service\n",
	failingFile:                              "",
}

// tools maps each fake system tool to its shell script. The fake pam-auth-update does nothing, like the real one on a
// host whose PAM files were edited by hand.
var tools = map[string]string{
	"systemctl": `verb=$1; shift; for unit; do case $verb:$unit in
		mask:*) ln -sf /dev/null /etc/systemd/system/$unit ;;
		unmask:*) rm -f /etc/systemd/system/$unit ;;
		stop:*) rm -rf /sys/fs/cgroup/user.slice/*/$unit ;;
		is-active:ssh*) exit 3 ;;
	esac; done`,
	"systemd-sysusers": "echo 'breakglass:x:990:990:pim-ssh break-glass:/:/bin/bash' >>/etc/passwd",
	"userdel":          "sed -i /^$2:/d /etc/passwd",
	"usermod":          "",
	"chage":            "",
	"loginctl":         "",
	"pam-auth-update":  "",
}

func (o *OS) install() {
	o.Platform = configfiles.Debian()
	o.Platform.LibExecDir = "/opt/pim-ssh"
	o.Platform.PAM.VendorDir = "/opt/pam.d"
	o.Platform.UnitDirs = configfiles.UnitDirs{Packaged: "/opt/units", Local: "/opt/local-units"}
	o.Platform.SSH.SessionProgram = "/opt/sshd-session"

	for _, dir := range []string{kernelProc, "/etc/systemd/system", "/run/pim-ssh", "/var/lib/systemd", "/var/tmp"} {
		o.Must(os.MkdirAll(dir, 0o755))
	}
	o.Must(unix.Mount("proc", kernelProc, "proc", unix.MS_RDONLY, ""))
	o.Link("/proc/self/fd", kernelProc+"/self/fd")
	o.Link("/proc/self/ns/pid", ownPIDs)

	for path, text := range files {
		o.Write(path, text)
	}
	for name, script := range tools {
		o.Tool(name, script)
	}

	o.Link(toolDir+"/sshd", o.Platform.SSH.Program)
	key, err := ssh.MarshalPrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), "")
	o.Must(err)
	o.Must(os.WriteFile("/etc/ssh/key", pem.EncodeToMemory(key), 0o600))
}

// Tool installs a shell script as a tool, and returns its path. Its calls are logged.
func (o *OS) Tool(name, script string) string {
	o.Helper()
	path := filepath.Join(toolDir, name)
	o.Remove(path)
	o.Write(path, `#!/bin/sh
call="${0##*/} $*"
echo "$call" >>`+callsFile+`
while read -r start; do case $call in "$start"*) exit 1 ;; esac; done <`+failingFile+"\n"+script+"\n")
	o.Must(os.Chmod(path, 0o755))
	return path
}

// FailCalls makes a tool call fail if its command line begins with one of starts. It replaces the previous list.
func (o *OS) FailCalls(starts ...string) {
	text := ""
	for _, start := range starts {
		text += start + "\n"
	}
	o.Write(failingFile, text)
}

// WantCalls checks that the tool calls whose command lines begin with start are exactly want. It considers the calls
// since the last WantCalls or ForgetCalls.
func (o *OS) WantCalls(start string, want ...string) {
	o.Helper()
	calls := slices.DeleteFunc(strings.Split(o.Read(callsFile), "\n"), func(call string) bool {
		return call == "" || !strings.HasPrefix(call, start)
	})
	if !slices.Equal(calls, want) {
		o.Errorf("the calls are %q, want %q", calls, want)
	}
	o.ForgetCalls()
}

// ForgetCalls empties the log of calls.
func (o *OS) ForgetCalls() { o.Remove(callsFile) }

// AddProcess makes a process of root appear in /proc, and returns its directory there.
func (o *OS) AddProcess(pid int, program, commandLine string) string {
	dir := fmt.Sprint("/proc/", pid)
	o.Link(dir+"/exe", program)
	o.Link(dir+"/ns/pid", ownPIDs)
	o.Write(dir+"/cmdline", commandLine)
	return dir
}

// AddUserUnit makes a unit with processes appear below the cgroup of a user manager, and returns that cgroup.
func (o *OS) AddUserUnit(uid int, unit string) string {
	manager := fmt.Sprintf("/sys/fs/cgroup/user.slice/user-%d.slice/user@%[1]d.service", uid)
	o.Write(manager+"/cgroup.events", "populated 1\n")
	o.Write(manager+"/"+unit+"/cgroup.events", "populated 1\n")
	return manager
}
