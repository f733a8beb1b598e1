package openssh

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
)

// This file decides which profile handles a login, on a computer that has joined several deployments. Each profile has
// its own generated ssh_config, so ssh runs pim-ssh match once for every profile that lists the host. At most one of
// those runs may succeed.

// profileFlag returns the --profile flag for commands in ssh's configuration. It returns "" for the default profile,
// which matches what older releases wrote.
func profileFlag(env *cli.Env) string {
	if env.ProfileName() == cli.DefaultProfile {
		return ""
	}
	return " --profile " + env.Profile
}

// otherDeployments returns an Env for each other deployment that the user has joined. Those are the other profiles, and
// any setups under a different XDG_STATE_HOME, which it finds through our Include line in the user's ssh_config.
func otherDeployments(env *cli.Env) (others []*cli.Env) {
	for _, name := range env.Profiles() {
		if name != env.ProfileName() {
			other := env.With(env.Term)
			other.Profile = name
			others = append(others, other)
		}
	}

	own, _ := includedPath(env)               // "" if there is no home directory
	config, _ := os.ReadFile(configPath(env)) // the file may not exist before setup
	for _, file := range includedFiles(string(config)) {
		file = strings.Trim(file, `"`)
		if below, inHome := strings.CutPrefix(file, "~/"); inHome {
			file = filepath.Join(env.Getenv("HOME"), below)
		}

		other := env.With(env.Term)
		other.StateHome = filepath.Join(file, "../..")
		path, _ := includedPath(other)
		if path == own || path != filepath.Clean(file) || !filecheck.Exists(path) {
			continue
		}
		// Count this state directory only if it is for a different deployment. Machines that share a home directory may
		// each have a separate state directory for the same deployment.
		if theirs := deploymentOf(other); !theirs.IsZero() && theirs != deploymentOf(env) {
			others = append(others, other)
		}
	}
	return others
}

// deploymentOf returns the ID of the deployment that env has joined, or the zero hash.
func deploymentOf(env *cli.Env) statement.Hash {
	state, _ := env.StateDir() // the caller has already found this directory
	c, err := client.Open(client.Config{Dir: state})
	if err != nil {
		return statement.Hash{}
	}
	return c.Chain().Deployment()
}

// LoginProgram returns the command to suggest for logging in to a host. That is normally "ssh". If this computer has joined
// several deployments, a host name could be ambiguous, so it is pim-ssh access ssh with the current profile.
func LoginProgram(env *cli.Env) string {
	others := otherDeployments(env)
	if len(others) == 0 {
		return "ssh"
	}

	command := env.InProfile("pim-ssh access") + " ssh"
	if slices.ContainsFunc(others, func(other *cli.Env) bool { return other.StateHome != "" }) {
		for name := range strings.FieldsSeq("PIM_SSH_CONFIG XDG_CONFIG_HOME XDG_RUNTIME_DIR XDG_STATE_HOME") {
			if value := env.Getenv(name); value != "" {
				command = name + "=" + text.ShellWord(value) + " " + command
			}
		}
	}
	return command
}

// stayInProfile stops "pim-ssh access ssh" from reaching a host of another deployment that the user has joined.
//
// If another deployment has a host of the same name, it returns an ssh option that disables connection sharing, so that
// ssh cannot reuse an open connection to that other host. It also sets PIM_SSH_PROFILE, so that logins to jump hosts
// use the current profile too.
func stayInProfile(env *cli.Env, host statement.HostName) []string {
	for _, other := range otherDeployments(env) {
		os.Setenv(cli.ProfileVariable, env.ProfileName())
		if isOurs(other, string(host)) {
			return []string{"ControlPath none"}
		}
	}
	return nil
}

// checkMeant returns cli.ErrNo if the login is for another deployment, and another error if it is ambiguous.
func checkMeant(ctx context.Context, env *cli.Env, d destination) error {
	others := otherDeployments(env)
	wanted := env.Getenv(cli.ProfileVariable)
	wantsOther := wanted != "" && wanted != env.ProfileName()
	if (len(others) == 0 && !wantsOther) || env.Getenv(askingSSH) != "" || d.check() != nil || !mayHaveHost(env, d) {
		return nil
	}

	caller := findCaller()
	if isPrepared(env, caller.pid, d) {
		return cli.ErrNo
	}

	var candidates, chosen []string
	for _, e := range append(others, env) {
		// Answer "not our host" if any profile has already prepared this ssh process's login. That profile replaced the
		// host's name with its address, so ssh is now asking again about the address. Another deployment may have a
		// host at the same address, and must not take over the login.
		if l, _ := loginsOf(e); caller.args != nil && l.wasPrepared(caller.pid, d.account) {
			return cli.ErrNo
		}
		if !mayHaveHost(e, d) || isBackup(e, env) {
			continue
		}
		candidates = append(candidates, strings.TrimSuffix(e.ProfileName()+" in "+e.StateHome, " in "))
		if e.ProfileName() == wanted && IsSetUp(e) {
			chosen = append(chosen, e.ProfileName())
		}
	}

	switch {
	case len(candidates) == 1 && wantsOther:
		return cli.Invalid("unset PIM_SSH_PROFILE; or, if the host is new: pim-ssh --profile "+text.ShellWord(wanted)+" host list",
			"%s is a host of profile %s, not of %s", d.host, env.ProfileName(), wanted)
	case len(candidates) == 1:
		return nil
	case len(chosen) != 1:
		return cli.Invalid("pim-ssh --profile NAME access ssh "+text.ShellWord(string(d.account)+"@"+d.host)+
			"; or set PIM_SSH_PROFILE=NAME for ssh, after pim-ssh --profile NAME login --setup",
			"%s is a host in several profiles: %s", d.host, strings.Join(candidates, ", "))
	case chosen[0] != env.ProfileName():
		return cli.ErrNo
	}
	return claimConnection(ctx, env, caller)
}

// isBackup reports whether a profile is only a copy of another's state directory.
func isBackup(other, env *cli.Env) bool {
	path, _ := includedPath(other)
	// A generated ssh_config contains its own path. If the file contains some other path instead, its directory was
	// copied from there.
	included, _ := os.ReadFile(path)
	return other != env && !strings.Contains(string(included), quotePath(path)) && deploymentOf(other) == deploymentOf(env)
}

// mayHaveHost reports whether the destination may be a host of the deployment. Removed hosts do not count.
func mayHaveHost(env *cli.Env, d destination) bool {
	if !isOurs(env, d.address()) || isAdded(env, d) {
		return isAdded(env, d)
	}
	c, err := env.Offline()
	if err != nil {
		return true
	}
	// Ignore a read error. We then assume that the host belongs to this deployment, unless CheckNotRemoved below finds
	// that it was removed.
	known, _ := c.KnownHosts(d.address())
	_, inPool := c.Policy().PoolOf(d.host)
	return len(known) > 0 || inPool || c.CheckNotRemoved(d.address()) == nil
}

// claimConnection fails if ssh would reuse a shared (ControlMaster) connection that another profile opened. For a new
// connection, it records this profile as the owner.
//
// Two profiles get the same socket if ControlPath depends only on the host's name, as Ansible's does. We cannot choose
// a different path, because the user's setting overrides ours.
func claimConnection(ctx context.Context, env *cli.Env, caller sshProcess) error {
	settings, _ := askSSH(ctx, caller.args...) // empty if ssh's arguments are unknown
	socket := settings.first("controlpath")
	if socket == "" {
		return nil
	}

	ownerFile := socket + ".profile"
	if !filecheck.Exists(socket) {
		// Ignore the error. If we cannot write to this directory, ssh cannot create its socket there either, so no
		// connection will be shared.
		_ = cli.WriteFile(ownerFile, []byte(env.ProfileName()), 0o600)
		return nil
	}
	if owner, _ := os.ReadFile(ownerFile); string(owner) != env.ProfileName() {
		return cli.Invalid("ssh -F none -O stop -S "+text.ShellWord(socket)+" "+probeHost,
			"ssh would reuse a connection that another profile opened")
	}
	return nil
}

// stopSSH makes ssh abort the login. To do so, this process kills itself, because ssh gives up only if its "Match exec"
// command dies of a signal. After a normal exit with any code, ssh would continue, and might reuse a shared
// (ControlMaster) connection.
//
// Windows has neither signals nor shared connections. There, stopSSH deletes the saved options that contain the host's
// keys. ssh then does not recognise the host, so strict host key checking stops the login.
func stopSSH(env *cli.Env, d destination) error {
	if env.Windows {
		forgetLogin(env, d)
		return nil
	}
	self, _ := os.FindProcess(os.Getpid()) // never fails on Unix
	return self.Kill()
}
