package configfiles

import "strings"

// Platform holds everything that differs between the systems on which a host can enforce. Each system has a file with
// its value, such as debian.go; no other Go code on a host names such a path, unit or package.
type Platform struct {
	LibExecDir string // our helper programs
	UnitDirs   UnitDirs
	NSSSystemd string   // a pattern for the library that reads /run/userdb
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

// Programs are the absolute paths of programs that units and the agent run, or that only root may replace.
type Programs struct {
	Hostd, Systemctl, SystemdRun, Sleep, Rm, Getent, ID, Su string
}

// PAM is the layout of a system's PAM files, and the tool that generates its shared stacks.
type PAM struct {
	ModuleDir string // a glob pattern
	VendorDir string // libpam looks here for a service that has no file in /etc/pam.d

	AccountStack        string   // the shared stack of the account phase
	SessionStack        string   // the shared session stack for logins, which calls pam_systemd
	NoninteractiveStack string   // the shared session stack for everything else
	Generated           []string // patterns for the files in /etc/pam.d that the tool writes
	Include             string   // the directive that includes a shared stack in all phases; "" if unused
	// SessionStart holds the distribution's standard first lines of the shared session stacks. They may come before our
	// line, because their jump cannot skip it.
	SessionStart []string
	CronService  string

	Tool            string
	Enable, Disable []string // Tool's arguments, followed by the profile names
	Env             []string
	StateDirs       []string // where Tool writes, besides /etc
	ProfileDir      string
	ObserveProfile  string // the profile that calls our module
	EnforceProfile  string // the profile that keeps pam_systemd from moving a session out of its grant's unit
}

// SharedStack returns the shared stack that login services include in the account or session phase.
func (p PAM) SharedStack(phase string) string {
	if phase == "account" {
		return p.AccountStack
	}
	return p.SessionStack
}

// IncludeLine returns the line by which a service includes the shared stack of a phase.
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

	Host, SSHD, Sudo, NSSSystemd, Libc, TimeSync string
}

// Install returns the command that installs or upgrades a package.
func (p Packages) Install(name string) string { return p.InstallCommand + " " + name }

// Reinstall returns the command that restores the files of a package.
func (p Packages) Reinstall(name string) string { return p.ReinstallCommand + " " + name }

// Remove returns the command that removes a package.
func (p Packages) Remove(name string) string { return p.RemoveCommand + " " + name }

// PrincipalsProgram is the helper by which sshd asks the agent for an account's principals.
func (p Platform) PrincipalsProgram() string { return p.LibExecDir + "/pim-principals" }

// EnterProgram returns the path of the helper that logs and reports break-glass and console sessions.
func (p Platform) EnterProgram() string { return p.LibExecDir + "/enter" }

// ShortName returns the name by which people call sshd's service in systemctl and journalctl.
func (s SSH) ShortName() string { return strings.TrimSuffix(s.Service, ".service") }
