package configfiles

// RecorderProgram is the program that records sessions. Its path is the same on every distribution, because it is
// compiled into pim-principals and the PAM module.
const RecorderProgram = "/usr/lib/pim-ssh/pim-record"

// Debian returns the platform of Debian and Ubuntu.
func Debian() Platform {
	return Platform{
		LibExecDir: "/usr/lib/pim-ssh",
		UnitDirs:   UnitDirs{Packaged: "/usr/lib/systemd/system", Local: "/usr/local/lib/systemd/system"},
		NSSSystemd: "/usr/lib/*/libnss_systemd.so.2",
		Settings:   []string{"/etc/default/ssh"},
		CronDir:    "/var/spool/cron/crontabs",
		CronForAll: true,
		Programs: Programs{
			Hostd:      "/usr/sbin/pim-hostd",
			Systemctl:  "/usr/bin/systemctl",
			SystemdRun: "/usr/bin/systemd-run",
			Sleep:      "/usr/bin/sleep",
			Rm:         "/usr/bin/rm",
			Getent:     "/usr/bin/getent",
			ID:         "/usr/bin/id",
			Su:         "/usr/bin/su",
		},
		PAM: PAM{
			ModuleDir:           "/usr/lib/*-linux-gnu*/security",
			VendorDir:           "/usr/lib/pam.d",
			AccountStack:        "common-account",
			SessionStack:        "common-session",
			NoninteractiveStack: "common-session-noninteractive",
			Generated:           []string{"common-*"},
			Include:             "@include",
			SessionStart: []string{"session [default=1] pam_permit.so", "session requisite pam_deny.so",
				"session required pam_permit.so"},
			CronService:    "cron",
			Tool:           "pam-auth-update",
			Enable:         []string{"--package", "--enable"},
			Disable:        []string{"--package", "--remove"}, // the --disable flag exists only since Debian 12
			Env:            []string{"DEBIAN_FRONTEND=noninteractive"},
			StateDirs:      []string{"/var/lib/pam", "/var/cache/debconf"},
			ProfileDir:     "/usr/share/pam-configs",
			ObserveProfile: "pim-ssh",
			EnforceProfile: "systemd+pim-ssh",
		},
		SSH: SSH{
			Program:           "/usr/sbin/sshd",
			SessionProgram:    "/usr/lib/openssh/sshd-session",
			PrivsepDir:        "/run/sshd",
			Service:           "ssh.service",
			Socket:            "ssh.socket",
			ConnectionService: "ssh@.service",
		},
		Sudo: Sudo{
			Program:    "/usr/bin/sudo",
			Visudo:     "/usr/sbin/visudo",
			Cvtsudoers: "/usr/bin/cvtsudoers",
			PluginDirs: []string{"/usr/libexec/sudo", "/usr/lib/sudo"},
		},
		Packages: Packages{
			InstallCommand:   "apt-get install",
			ReinstallCommand: "apt-get install --reinstall",
			RemoveCommand:    "apt-get remove",
			Verify:           []string{"dpkg", "--verify"},
			FileLists:        "/var/lib/dpkg/info/*.list",
			HookDirs:         []string{"/etc/apt", "/etc/dpkg"},
			Managers:         []string{"dpkg", "apt", "apt-get", "aptitude", "unattended-upgr"},
			Journal:          "/var/lib/dpkg/updates",
			Repair:           "run as root: dpkg --configure -a, and then repeat the interrupted command",
			Host:             "pim-ssh-host",
			SSHD:             "openssh-server",
			Sudo:             "sudo",
			NSSSystemd:       "libnss-systemd",
			Libc:             "libc-bin",
			TimeSync:         "systemd-timesyncd",
		},
	}
}

// AptHookFile exists only on hosts that enforced with a release from 0.5.0 to 0.7.0. It runs check-downgrade --apt.
const AptHookFile = "/etc/apt/apt.conf.d/50pim-ssh"
