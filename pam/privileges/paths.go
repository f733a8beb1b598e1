package privileges

import (
	"regexp"

	"pim-ssh/pam/enforce/configfiles"
)

// watchedPaths are files, trees or patterns of one kind.
type watchedPaths struct {
	kind  Kind
	paths []string
}

// watched returns the configuration paths through which somebody could gain privileges. Home directories and
// executables are scanned separately.
func watched(platform configfiles.Platform) []watchedPaths {
	return append([]watchedPaths{
		{"PAM", []string{platform.PAM.ModuleDir, platform.PAM.ProfileDir}},
		{"cron", []string{platform.CronDir}},
		{"root's hook", platform.Packages.HookDirs},
	}, watchedEverywhere...)
}

var watchedEverywhere = []watchedPaths{
	{sudoRules, []string{"/etc/sudoers", "/etc/sudoers.d", "/etc/sudo.conf", "/etc/sudo_logsrvd.conf",
		"/run/pim-ssh/sudoers.d", "/etc/doas.conf", "/etc/doas.d"}},
	{"polkit", []string{"/etc/polkit-1", "/usr/share/polkit-1/rules.d", "/usr/share/polkit-1/actions",
		"/usr/local/share/polkit-1", "/run/polkit-1/rules.d"}},
	{"ssh", []string{"/etc/ssh", "/etc/hosts.equiv"}},
	{"PAM", []string{"/etc/pam.d", "/etc/pam.conf", "/etc/security", "/usr/lib/security", "/lib/security"}},
	{"names", []string{"/etc/nsswitch.conf", "/etc/userdb"}},
	{"loader", []string{"/etc/ld.so.preload", "/etc/ld.so.conf", "/etc/ld.so.conf.d"}},
	{"cron", []string{"/etc/crontab", "/etc/anacrontab", "/etc/cron.d", "/etc/cron.hourly", "/etc/cron.daily",
		"/etc/cron.weekly", "/etc/cron.monthly", "/etc/cron.yearly",
		"/etc/cron.allow", "/etc/cron.deny", "/etc/at.allow", "/etc/at.deny"}},
	{"at", []string{"/var/spool/cron/atjobs", "/var/spool/at"}},
	{"unit", []string{"/etc/systemd", "/run/systemd/system", "/run/systemd/system.control", "/run/systemd/transient",
		"/usr/local/lib/systemd", "/usr/lib/systemd",
		"/etc/init.d", "/etc/rc.local", "/etc/rc?.d", "/etc/inittab", "/var/lib/systemd/linger"}},
	{startFile, []string{"/etc/profile", "/etc/profile.d", "/etc/bash.bashrc", "/etc/bashrc",
		"/etc/environment", "/etc/zsh",
		"/etc/update-motd.d"}},
	{"kernel", []string{"/etc/modules", "/etc/modules-load.d", "/etc/modprobe.d", "/etc/sysctl.conf", "/etc/sysctl.d",
		"/etc/udev", "/etc/binfmt.d", "/etc/tmpfiles.d",
		"/etc/initramfs-tools", "/etc/kernel", "/etc/default", "/proc/sys/kernel/core_pattern",
		"/proc/sys/kernel/modprobe", "/proc/sys/fs/binfmt_misc"}},
	{"root's hook", []string{"/etc/logrotate.conf", "/etc/logrotate.d", "/etc/network",
		"/etc/dhcp", "/etc/ppp", "/etc/NetworkManager",
		"/etc/networkd-dispatcher", "/etc/dbus-1", "/usr/share/dbus-1/system-services",
		"/etc/letsencrypt/renewal-hooks", "/etc/pim-ssh", "/var/lib/pim-ssh/enforcing"}},
	{"root's hook", containerSettings},
	{"unit", containerUnits}, // after containerSettings, which contain some of them
	{"device", []string{"/dev/mem", "/dev/kmem", "/dev/port", "/dev/sd*", "/dev/vd*", "/dev/xvd*", "/dev/nvme*",
		"/dev/dm-*", "/dev/mapper/*"}},
}

// temporaryUnits are paths that come and go with scans and logins. They are left out of snapshots.
var temporaryUnits = []string{"/run/systemd/transient/pim-hostd-surface.service",
	"/run/systemd/transient/pim-hostd-holes.service", "/run/systemd/transient/pim-hostd-doctor.service",
	"/run/systemd/transient/pim-hostd-inputs.service",
	"/run/systemd/transient/pim-hostd-enforce.service", "/run/systemd/transient/pim-hostd-account.service",
	"/run/systemd/transient/*.scope", "/run/systemd/transient/*.scope.d"}

// grantFiles matches a grant's sudo rules, its unit and its expiry units. Snapshots omit these files while the grant is
// open.
var grantFiles = regexp.MustCompile(`^/run/(?:pim-ssh/sudoers\.d/g-|systemd/transient/pim-g-)([a-z2-7]{26})(?:\.service|-(?:end|last)\.(?:service|timer))?$`)

// programDirs is root's search path.
var programDirs = []string{"/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"}

// setuidDirs are searched for setuid files. Each gets an equal share of a scan's limit of files.
var setuidDirs = []string{"/usr", "/etc", "/root", "/opt", "/srv", "/boot", "/run", "/var", "/mnt", "/media",
	"/dev/shm", "/run/user", "/tmp", "/var/tmp", "/home"}

// startFiles are the files in a home directory that a shell or sshd reads at login.
var startFiles = []string{".ssh/rc", ".ssh/environment", ".profile", ".bash_profile", ".bash_login", ".bashrc",
	".bash_logout", ".zshrc", ".zshenv", ".zprofile", ".pam_environment",
	".config/systemd/user", homeQuadlets}

// keyFiles are the files in a home where sshd looks for keys by default.
var keyFiles = []string{".ssh/authorized_keys", ".ssh/authorized_keys2"}
