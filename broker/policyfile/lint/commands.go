package lint

import (
	"path"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
)

// Explanations for warnings about sudo rules. Each says how a kind of program lets its user run arbitrary commands,
// even if the rule fixes the program's arguments.
const (
	givesShell    = "can start a shell"
	runsOthers    = "can run other programs named in its arguments or files"
	writesFiles   = "can write or replace files, and so control what runs later"
	changesRights = "can change owners, permissions or accounts"
	installs      = "runs the scripts of the packages that it installs"
	loads         = "can load code into the kernel or mount a file system over an existing one"
)

// programsThatGiveEverything maps a program to the reason why a sudo rule for it allows any command. It lists common
// programs and is not complete.
var programsThatGiveEverything = byProgram(map[string]string{
	givesShell:    "vi vim view vimdiff nvim nano pico ed ex emacs emacsclient joe mcedit less more most pg man info top htop atop ftp sftp telnet mysql mariadb psql sqlite3 redis-cli gdb lldb script screen tmux mc lynx w3m mutt crash",
	runsOthers:    "sh bash dash zsh ksh fish csh tcsh busybox ash rbash awk gawk mawk nawk perl python python2 python3 ruby node nodejs lua php tclsh expect irb find xargs watch nice nohup ionice timeout stdbuf time strace ltrace setsid taskset flock parallel entr run-parts make ssh scp rsync tar zip unzip 7z git svn docker podman nerdctl ctr kubectl lxc virsh vagrant nsenter chroot unshare systemd-run systemd-nspawn machinectl su sudo runuser doas pkexec setpriv capsh at batch crontab ansible ansible-playbook puppet salt-call openssl nmap tcpdump logrotate service gcc cc ld",
	writesFiles:   "tee cp mv dd ln install sed truncate split sponge patch cpio restore wget curl visudo vipw vigr sudoedit base64 xxd",
	changesRights: "chmod chown chgrp setfacl setcap chattr useradd usermod userdel groupadd groupmod passwd chpasswd gpasswd newusers",
	installs:      "apt apt-get aptitude dpkg rpm yum dnf zypper pacman apk snap flatpak pip pip3 npm yarn gem cpan cpanm cargo go easy_install",
	loads:         "mount umount insmod modprobe kexec losetup debugfs",
})

func byProgram(lists map[string]string) map[string]string {
	by := map[string]string{}
	for why, list := range lists {
		for word := range strings.FieldsSeq(list) {
			by[word] = why
		}
	}
	return by
}

// givesEverything explains how a sudo rule for the command lets the user run any other command. It returns "" if no way
// is known.
func givesEverything(command string) string {
	words := strings.Split(command, " ")
	program := path.Base(words[0])
	switch program {
	case "env":
		return envGives(words[1:])
	case "systemctl":
		return systemctlGives(words[1:])
	}

	why := programsThatGiveEverything[program]
	if why == "" { // try again without a version suffix, as in python3.12 or gcc-14
		why = programsThatGiveEverything[strings.TrimRight(program, "0123456789.-")]
	}
	if why == "" {
		return ""
	}
	return program + " " + why
}

// PatternWarning checks a pattern for sudo commands that are exempt from needing a grant. It returns a warning if the
// pattern allows more than it appears to, and "" otherwise.
func PatternWarning(p policy.Pattern) string {
	if why := givesEverything(string(p)); why != "" {
		return "this allows any command, because " + why
	}
	return p.Warning()
}

// envGives checks the arguments of a sudo rule for the env program. If the rule would let the user run arbitrary
// commands, it returns an explanation, and otherwise "". Even setting a variable is a risk, because variables such as
// LD_PRELOAD can make any program do anything.
func envGives(args []string) string {
	for i, arg := range args {
		name, _, assigns := strings.Cut(arg, "=")
		switch {
		case strings.HasPrefix(arg, "-"):
			return "env " + runsOthers
		case !assigns && strings.HasPrefix(arg, "/"):
			return givesEverything(strings.Join(args[i:], " "))
		case !assigns:
			return "env looks " + arg + " up in PATH"
		case !slices.Contains([]string{"LANG", "LC_ALL", "TZ", "TERM"}, name):
			return "env sets " + name + ", which may make the program do anything"
		}
	}
	return "env " + runsOthers
}

// systemctlVerbs are the verbs that affect only the units on the command line.
var systemctlVerbs = strings.Fields("start stop restart try-restart reload reload-or-restart status is-active is-enabled is-failed show cat enable disable mask unmask reset-failed kill list-dependencies")

// systemctlOptions are the options that are harmless with systemctlVerbs.
var systemctlOptions = strings.Fields("--no-pager --quiet --now --no-block --full --all")

// systemctlGives checks the arguments of a sudo rule for systemctl. If the rule would let the user run arbitrary
// commands, it returns an explanation, and otherwise "". A safe rule names a harmless verb and exact units, as in
// "restart nginx".
func systemctlGives(args []string) string {
	args = lists.Without(args, systemctlOptions...)
	if len(args) == 1 && slices.Contains([]string{"daemon-reload", "list-units", "list-timers", "is-system-running",
		"reboot", "poweroff"}, args[0]) {
		return ""
	}
	if len(args) < 2 || !slices.Contains(systemctlVerbs, args[0]) {
		return "systemctl can run or edit any unit, unless the rule names a verb such as restart and an exact unit"
	}
	for _, unit := range args[1:] {
		if strings.HasPrefix(unit, "-") || strings.Contains(unit, "/") {
			return "systemctl with " + unit + " is not limited to a unit of the system manager"
		}
	}
	return ""
}
