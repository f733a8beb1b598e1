package configfiles

// rpmFileFormat prints a line for each package, and then one for each of its files.
const rpmFileFormat = `package %{NAME}.%{ARCH} %{EVR}\n[%{FILEDIGESTS} %{FILENAMES}\n]`

// Authselect is the PAM.Tool of the RHEL family. A host may lack it, or not use it.
const Authselect = "authselect"

// RHEL returns the platform of the RHEL family from version 9, and of Amazon Linux 2023. It sets only what differs from
// Debian. LibExecDir is the same, because the PAM module has that path built in. On RHEL it is a symlink to
// /usr/libexec/pim-ssh.
func RHEL() Platform {
	p := Debian()
	p.CronDir = "/var/spool/cron"
	p.CronForAll = false
	p.NSSSystemd = "/usr/lib64/libnss_systemd.so.2"
	p.Settings = []string{"/etc/authselect/*", "/etc/authselect/custom/*/*", "/etc/sysconfig/sshd",
		"/etc/crypto-policies/back-ends/opensshserver.config"}
	p.PAM = PAM{
		ModuleDir:           "/usr/lib64/security",
		VendorDir:           "/usr/lib/pam.d",
		AccountStack:        "password-auth",
		SessionStack:        "password-auth",
		NoninteractiveStack: "system-auth", // system-auth calls pam_systemd too
		Generated:           []string{"system-auth", "password-auth", "fingerprint-auth", "smartcard-auth", "switchable-auth"},
		CronService:         "crond",
		Tool:                Authselect,
		StateDirs:           []string{"/var/lib/authselect"},
		ProfileDir:          "/etc/authselect",
	}
	p.SSH = SSH{
		Program:           "/usr/sbin/sshd",
		SessionProgram:    "/usr/libexec/openssh/sshd-session",
		PrivsepDir:        "/usr/share/empty.sshd",
		Service:           "sshd.service",
		Socket:            "sshd.socket",
		ConnectionService: "sshd@.service",
	}
	p.Packages = Packages{
		InstallCommand:   "dnf install",
		ReinstallCommand: "dnf reinstall",
		RemoveCommand:    "dnf remove",
		Verify:           []string{"rpm", "--verify", "--nodeps", "--nomtime"},
		ListFiles:        []string{"rpm", "--query", "--all", "--queryformat", rpmFileFormat},
		HookDirs:         []string{"/etc/dnf", "/etc/yum.repos.d", "/etc/rpm", "/etc/pki/rpm-gpg"},
		Managers:         []string{"rpm", "dnf", "dnf-3", "dnf5", "microdnf", "yum"},
		Repair:           "repeat the interrupted command, and then run: dnf check",
		Host:             "pim-ssh-host",
		SSHD:             "openssh-server",
		Sudo:             "sudo",
		NSSSystemd:       "systemd-libs",
		Libc:             "glibc",
		TimeSync:         "chrony",
	}
	return p
}
