package configfiles

import "strings"

// Platform holds the paths, unit names and package names that differ between the supported Linux distributions. Each
// distribution's values are in a file of their own, such as debian.go. No other Go code for hosts may hard-code them.
type Platform struct {
	LibExecDir string // our helper programs
	UnitDirs   UnitDirs
	NSSSystemd string   // glob pattern for the nss-systemd library, which reads group memberships from /run/userdb
	Settings   []string // patterns for further files that decide what sshd and PAM do
	CronDir    string   // the crontabs of accounts
	// CronForAll says who may use crontab if neither cron.allow nor cron.deny exists: everybody if true, otherwise only
	// root.
	CronForAll bool
	Programs   Programs
	PAM        PAM
	SSH        SSH
	Sudo       Sudo
	Packages   Packages
}

// UnitDirs are systemd's directories of units outside of /etc and /run.
type UnitDirs struct{ Packaged, Local string }

// Programs holds the absolute paths of programs. Some are run by the agent or our systemd units. Others are listed so
// that doctor can check that only root can replace them.
type Programs struct {
	Hostd, Systemctl, SystemdRun, Sleep, Rm, Getent, ID, Su string
}

// PAM is the layout of a system's PAM files, and the tool that generates its shared stacks.
type PAM struct {
	ModuleDir string // a glob pattern
	VendorDir string // libpam looks here for a service that has no file in /etc/pam.d

	AccountStack        string   // the system-wide PAM file for the account phase, such as common-account
	SessionStack        string   // the shared session stack for logins, which calls pam_systemd
	NoninteractiveStack string   // like SessionStack, but for services other than logins
	Generated           []string // patterns for the files in /etc/pam.d that pam-auth-update or authselect generates
	Include             string   // "@include" if the system includes whole PAM files; "" if it includes them phase by phase
	// SessionStart holds the lines with which the distribution begins its system-wide PAM session files. They contain a
	// jump, but it cannot skip our line, so they may come before that line.
	SessionStart []string
	CronService  string

	Tool            string
	Enable, Disable []string // Tool's arguments, followed by the profile names
	Env             []string
	StateDirs       []string // the directories outside /etc that pam-auth-update or authselect writes to
	ProfileDir      string
	ObserveProfile  string // the pam-auth-update profile that adds our PAM module, in both modes
	EnforceProfile  string // the profile that keeps pam_systemd from moving a session out of its grant's unit
}

// SharedStack returns the name of the system-wide PAM file that login services include for the "account" or "session"
// phase, such as common-account.
func (p PAM) SharedStack(phase string) string {
	if phase == "account" {
		return p.AccountStack
	}
	return p.SessionStack
}

// IncludeLine returns the line that a service's PAM file needs in order to include the system-wide file for a phase,
// such as "@include common-account".
func (p PAM) IncludeLine(service, phase string) string {
	switch {
	case p.Include != "":
		return p.Include + " " + p.SharedStack(phase)
	case service == "sshd":
		return phase + " include " + p.SharedStack(phase)
	}
	return phase + " include " + p.NoninteractiveStack
}

// SSH is a system's OpenSSH server.
type SSH struct {
	Program        string
	SessionProgram string // exists since OpenSSH 9.8
	PrivsepDir     string // sshd needs this directory even for sshd -T. systemd removes it when the service stops.

	Service, Socket, ConnectionService string // the names of sshd's systemd units
}

// Sudo holds the paths of a system's sudo. The features that it supports are probed at run time.
type Sudo struct {
	Program, Visudo, Cvtsudoers string
	PluginDirs                  []string
}

// Packages is a system's package tool, and its names for the packages that we need.
type Packages struct {
	InstallCommand, ReinstallCommand, RemoveCommand string   // shown in hints, followed by a package name
	Verify                                          []string // the command that lists altered files, with the path last on each line
	FileLists                                       string   // a pattern for the files that list what packages installed
	// ListFiles is the command that prints packages, files and digests. It is used if FileLists is empty.
	ListFiles []string
	HookDirs  []string // directories where hooks that run as root can be added

	Managers []string // the process names of the package managers
	Journal  string   // a directory that is empty unless a package manager was interrupted; "" if there is none
	Repair   string   // what to do after that

	Host, SSHD, Sudo, NSSSystemd, Libc, TimeSync string
}

// Install returns the command that installs or upgrades a package.
func (p Packages) Install(name string) string { return p.InstallCommand + " " + name }

// Reinstall returns the command that restores the files of a package.
func (p Packages) Reinstall(name string) string { return p.ReinstallCommand + " " + name }

// Remove returns the command that removes a package.
func (p Packages) Remove(name string) string { return p.RemoveCommand + " " + name }

// PrincipalsProgram returns the path of pim-principals. sshd runs it as AuthorizedPrincipalsCommand, to ask the agent
// whether a certificate may log in.
func (p Platform) PrincipalsProgram() string { return p.LibExecDir + "/pim-principals" }

// EnterProgram returns the path of the helper that logs and reports break-glass and console sessions.
func (p Platform) EnterProgram() string { return p.LibExecDir + "/enter" }

// ShortName returns the name by which people call sshd's service in systemctl and journalctl.
func (s SSH) ShortName() string { return strings.TrimSuffix(s.Service, ".service") }
