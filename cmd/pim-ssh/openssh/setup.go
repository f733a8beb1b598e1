package openssh

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"pim-ssh/broker/api"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/grants"
	"pim-ssh/cmd/pim-ssh/keys"
)

// setupJSON is what `setup -o json` prints.
type setupJSON struct {
	Config  string `json:"config"`
	Include string `json:"include"`
	Keys    string `json:"keys"` // the directory that holds the files ACCOUNT@HOST and ACCOUNT@HOST-cert.pub
}

// Setup makes ssh use the user's grants. If agent is true, certificates are also added to the ssh-agent. It fetches all
// hosts, so that ssh knows them by name even without a grant or a broker.
func Setup(ctx context.Context, env *cli.Env, agent bool) error { return setup(ctx, env, agent, true) }

// SetupForJob is like Setup, but does not fetch all hosts. It is for CI jobs, which set up again on every run and use
// only the hosts that they request.
func SetupForJob(ctx context.Context, env *cli.Env) error { return setup(ctx, env, false, false) }

func setup(ctx context.Context, env *cli.Env, agent, allHosts bool) error {
	c, err := env.ConnectOrOffline(ctx)
	if err != nil {
		return err
	}

	found, err := c.FindHosts(ctx, api.HostsNamed())
	if err == nil && allHosts && c.IsLargeFleet() {
		env.Term.Info("fetching and verifying %d hosts …", found.Enrolled)
		_, err = c.Hosts(ctx)
	}
	if err != nil {
		env.Term.Warn("cannot fetch the host list, so ssh will get it on your next pim-ssh request: %s", err)
	}

	keyDir, err := env.RuntimeDir()
	if err != nil {
		return err
	}
	included, err := writeIncluded(ctx, env)
	if err != nil {
		return err
	}
	if err := addInclude(ctx, env, included); err != nil {
		return err
	}
	warnIfUnread(ctx, env, included)

	if err := chooseAgent(c, agent); err != nil {
		return err
	}
	works := "ssh now uses your grants"
	if err := checkShell(ctx, env); err != nil {
		env.Term.Warn("%s; set SHELL=/bin/sh for ssh, or connect to enrolled hosts with pim-ssh access ssh", err)
		works = "with a working SHELL, ssh uses your grants"
	}
	// Without -F, ssh reads the file in the account's home directory, which may not be HOME.
	if settings, _ := askSSH(ctx, probeHost); !settings.shows(included) {
		works = "plain ssh does not read the Include in " + configPath(env) + ", so connect with pim-ssh access ssh"
	}
	if err := tryInclude(ctx, env, filepath.Dir(included), configPath(env)); err != nil {
		env.Term.Warn("ssh cannot read %s: %s; try: %s", configPath(env), err, configHint(err))
		works = "once it can read that file, ssh uses your grants"
	}

	if env.JSON() {
		return env.Term.JSON(setupJSON{configPath(env), included, keyDir})
	}
	env.Term.Result("%s", configPath(env))
	env.Term.Info("%s; for programs that do not read ssh_config, the key is in %s", works,
		filepath.Join(keyDir, "ACCOUNT@HOST"))
	if !agent {
		env.Term.Info("certificates are not added to the ssh-agent; if you need them there, run: pim-ssh login " +
			"--setup --agent")
	}
	return nil
}

// addInclude adds an Include line for our generated file to the user's ssh_config, unless the user has written one by
// hand. If ssh accepted the file before and rejects it afterwards, the edit is undone.
//
// If ssh already reads the generated file, it is not an error if ssh_config cannot be edited. Setup therefore works
// with a read-only ssh_config. That holds even if ssh_config includes only the file from release 0.2.0, because that
// file is rewritten to include the new one.
func addInclude(ctx context.Context, env *cli.Env, included string) error {
	former, err := formerIncludedPath(env)
	if err != nil {
		return err
	}

	ours := includeArgument(env, included)
	if filecheck.Exists(former) {
		if err := cli.WriteFile(former, []byte(writtenBySetup+"Include "+ours+"\n"), 0o600); err != nil {
			return err
		}
	}

	settings, err := checkConfig(ctx, env)
	if err != nil {
		return err
	}
	isRead := settings.shows(included)
	wasAccepted := tryInclude(ctx, env, filepath.Dir(included), configPath(env)) == nil

	undo, err := editConfig(env, func(config string) string {
		if isRead && !includeLines().MatchString(config) {
			return config
		}
		return withInclude(withInclude(config, includeArgument(env, included+spareSuffix)), ours, quotePath(former))
	})
	switch {
	case err != nil && !isRead:
		return cli.Invalid("add two lines to the end of your ssh_config yourself: Host *, and Include "+ours+
			"; then run: pim-ssh login --setup", "%v", err)
	case undo == nil:
		return nil
	}

	if err := tryInclude(ctx, env, filepath.Dir(included), configPath(env)); err != nil && wasAccepted {
		return cmp.Or(undo(), cli.Invalid("fix what ssh reports, or connect with pim-ssh access ssh",
			"ssh rejected %s after the Include was added, so the change was undone: %v", configPath(env), err))
	}
	return os.RemoveAll(former)
}

// shows reports whether ssh has read our generated ssh_config, whose path is in the included argument. s must be the
// output of ssh -G for the dummy host probeHost. The generated file sets that host's IdentityFile to the file's own
// path, so we look for that path in s.
func (s sshSettings) shows(included string) bool {
	return slices.Contains(s["identityfile"], filepath.ToSlash(included))
}

// warnIfUnread warns if ssh does not follow the Include. ssh silently skips a file that it cannot find.
func warnIfUnread(ctx context.Context, env *cli.Env, included string) {
	if settings, err := askSSH(ctx, "-F", configPath(env), probeHost); err == nil && !settings.shows(included) {
		env.Term.Warn("the ssh in your PATH does not read %s through the Include in %s; connect with pim-ssh access "+
			"ssh, or use a different ssh",
			included, configPath(env))
	}
}

// checkConfig tests the user's ssh_config by running ssh -G for a dummy host (probeHost), and returns the resulting
// settings. It fails if ssh cannot read the file, and warns if the file lets ssh accept any host key.
func checkConfig(ctx context.Context, env *cli.Env) (sshSettings, error) {
	if _, err := os.Lstat(configPath(env)); err != nil {
		return nil, nil
	}
	settings, err := askSSH(ctx, "-F", configPath(env), probeHost)
	if err != nil {
		return nil, cli.Invalid(configHint(err), "ssh cannot read %s: %v", configPath(env), err)
	}
	if settings.first("stricthostkeychecking") == "false" && setupNeedsHostKeyFile(env) {
		env.Term.Warn("StrictHostKeyChecking no in your ssh_config overrides pim-ssh, so ssh accepts any host key, " +
			"even for enrolled hosts; restrict that setting to other hosts")
	}
	return settings, nil
}

// configHint says how to fix an ssh_config that ssh has rejected with err.
func configHint(err error) string {
	switch {
	case isAboutPermissions(err):
		return "make sure that you own the file that ssh names, and that nobody else can write to it"
	case strings.Contains(err.Error(), "usekeychain"):
		return "only Apple's ssh knows UseKeychain, so make this the file's first line: IgnoreUnknown UseKeychain"
	}
	return "fix the file, and save it as UTF-8"
}

// removedJSON is what `setup --remove --json` prints.
type removedJSON struct {
	Config string `json:"config"`
	// Removed is false if our Include line could not be removed from the user's ssh_config. The line has no effect,
	// because the files that it includes are deleted.
	Removed bool `json:"removed"`
}

// RemoveSetup undoes Setup.
func RemoveSetup(env *cli.Env) error {
	included, errIncluded := includedPath(env)
	former, errFormer := formerIncludedPath(env)
	if err := errors.Join(errIncluded, errFormer, os.RemoveAll(included), os.RemoveAll(former),
		os.RemoveAll(included+spareSuffix), os.RemoveAll(included+copySuffix), os.RemoveAll(grants.NoAgentPath(env))); err != nil {
		return err
	}

	_, err := editConfig(env, func(config string) string {
		return withInclude(config, "", includeArgument(env, included), includeArgument(env, included+spareSuffix), quotePath(former))
	})
	if err != nil {
		env.Term.Warn("cannot remove the Include from %s, but it no longer has any effect: %s", configPath(env), err)
	} else {
		env.Term.Info("removed the Include from %s; to add a certificate to the ssh-agent, run: pim-ssh access cert ID",
			configPath(env))
	}

	if env.JSON() {
		return env.Term.JSON(removedJSON{configPath(env), err == nil})
	}
	return nil
}

// IsSetUp reports whether the user has run pim-ssh login --setup.
func IsSetUp(env *cli.Env) bool {
	included, _ := includedPath(env) // Ignore both errors. They mean that there is no home directory, and then neither file exists.
	former, _ := formerIncludedPath(env)
	return filecheck.Exists(included) || filecheck.Exists(former)
}

func configPath(env *cli.Env) string { return filepath.Join(env.Getenv("HOME"), ".ssh", "config") }

// formerIncludedPath returns the path of the ssh_config fragment that release 0.2.0 wrote during setup.
func formerIncludedPath(env *cli.Env) (string, error) {
	dir, err := env.ConfigDir()
	if err != nil {
		return "", err
	}
	return filepath.Abs(filepath.Join(dir, "ssh_config"))
}

// includeArgument quotes a path for an Include line. It writes a path in the home directory as ~/…, for two reasons.
// Machines with different home directories can then share an ssh_config, and Git's ssh on Windows would not find the
// file by its full path.
func includeArgument(env *cli.Env, path string) string {
	if below, err := filepath.Rel(env.Getenv("HOME"), path); err == nil && filepath.IsLocal(below) && !env.OtherHome {
		path = "~/" + below
	}
	return quotePath(path)
}

// includeComment marks the lines that setup adds to the user's ssh_config. Do not change the text: older and newer
// releases search for it to find those lines.
const includeComment = "# pim-ssh setup: keep this last, so that it sees your own HostName and User."

// includeLines matches the lines that setup added to the user's ssh_config.
var includeLines = text.LazyRegexp(`(?m)^` + regexp.QuoteMeta(includeComment) +
	`\r?\nHost \*\r?\n\s*Include (.*)\n?`)

var includedFile = text.LazyRegexp(`"[^"]*"|\S+`)

// newBlock matches ssh_config text that is empty or starts with a Host or Match line, ignoring blank lines and
// comments.
var newBlock = text.LazyRegexp(`(?i)^(\s|#.*(\n|$))*((host|match)[\s=]|$)`)

// withLast removes the lines that an earlier setup added to an ssh_config, and appends the given lines.
func withLast(config, lines string) string {
	if at := includeLines().FindStringIndex(config); at != nil {
		before := config[:at[0]]
		after := config[at[1]:]
		if !newBlock().MatchString(after) {
			before += "Host *\n"
		}
		config = before + after
	}
	if lines != "" && config != "" && !strings.HasSuffix(config, "\n") {
		config += "\n"
	}
	return config + lines
}

// includedFiles returns the file names on the Include line that setup added to the user's ssh_config.
func includedFiles(config string) []string {
	if lines := includeLines().FindStringSubmatch(config); lines != nil {
		return includedFile().FindAllString(lines[1], -1)
	}
	return nil
}

// withInclude returns the text of an ssh_config with our Include line updated. It adds the "file" argument to the line,
// unless that is empty, and removes the paths in "dropped".
//
// Any other paths stay, because they may belong to another machine that shares this ssh_config. That is harmless,
// because ssh ignores included files that do not exist.
func withInclude(config, file string, dropped ...string) string {
	files := slices.DeleteFunc(includedFiles(config),
		func(other string) bool { return other != file && slices.Contains(dropped, other) })
	if file != "" {
		files = lists.AppendNew(files, file)
	}
	if len(files) == 0 {
		return withLast(config, "")
	}
	return withLast(config, includeComment+"\nHost *\n\tInclude "+strings.Join(files, " ")+"\n")
}

// editConfig changes the user's ssh_config. It returns a function that undoes the change, or nil if it wrote nothing.
func editConfig(env *cli.Env, edit func(config string) string) (undo func() error, err error) {
	if err := env.CheckOwnHome(); err != nil {
		return nil, err
	}

	path := configPath(env)
	before, err := os.ReadFile(path)
	isNew := errors.Is(err, fs.ErrNotExist)
	if err != nil && !isNew {
		return nil, err
	}

	after := edit(string(before))
	if after == string(before) {
		return nil, nil
	}
	if err := writeUserConfig(path, []byte(after)); err != nil {
		return nil, err
	}
	if isNew {
		return func() error { return os.Remove(path) }, nil
	}
	return func() error { return writeUserConfig(path, before) }, nil
}

func writeUserConfig(path string, text []byte) error {
	defer keys.Protect(path) // the new file has its directory's access list, not the old file's
	return cli.RewriteFile(path, text)
}
