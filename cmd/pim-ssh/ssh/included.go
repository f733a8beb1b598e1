package ssh

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/client/hostaddr"
	"pim-ssh/cmd/pim-ssh/cli"
)

// includedPath is the file that the person's ssh_config includes. It has paths of this machine, so it is not in the
// configuration directory, which people copy between machines.
func includedPath(env *cli.Env) (string, error) {
	state, err := env.StateDir()
	if err != nil {
		return "", err
	}
	return filepath.Join(state, "ssh_config"), nil
}

// writtenBySetup is the first line of the files that setup writes.
const writtenBySetup = "# Written by pim-ssh setup.\n"

// probeHost is no host. The included file names itself as its IdentityFile, so ssh -G shows whether ssh reads the file.
const probeHost = "pim-ssh.invalid"

// writeIncluded writes the included file. ssh has to accept it, because one unknown keyword would stop every
// connection.
func writeIncluded(ctx context.Context, env *cli.Env) (string, error) {
	path, errPath := includedPath(env)
	logins, errLogins := loginsOf(env)
	program, errProgram := programPath()
	if err := errors.Join(errPath, errLogins, errProgram); err != nil {
		return "", err
	}
	if err := checkPaths(`"%$*?[\`+"\n", path, logins.dir, program); err != nil {
		return "", err
	}
	criteria, err := matchCriteria(program, env.Windows, knownNames(env, filepath.Dir(path)))
	if err != nil {
		return "", err
	}
	criteria = strings.Replace(criteria, " --port ", profileFlag(env)+" --port ", 1)
	loginConfigs := quotePath(filepath.Join(logins.dir, "*.conf"))
	if env.Windows {
		loginConfigs = includeArgument(env, filepath.Join(logins.dir, "*.conf"))
	}
	options := slices.Concat(strictHostKeys, []string{"Include " + loginConfigs})
	if hasKnownHostsCommand(ctx, env) {
		options = slices.Insert(options, 0, knownHostsCommand(program)+profileFlag(env))
	}
	text := writtenBySetup + matchBlock("originalhost "+probeHost, []string{"IdentityFile " + quotePath(path)}) +
		matchBlock(criteria, options)
	if err := cli.WriteFile(path, []byte(text), 0o600); err != nil {
		return "", err
	}
	if _, err := askSSH(ctx, "-F", path, probeHost); err != nil {
		os.Remove(path)
		return "", cli.Invalid("install OpenSSH 8.4 or later", "ssh rejected the generated configuration: %v", err)
	}
	return path, nil
}

// programPath prefers the name in PATH to the file that it links to: a package manager moves that at each upgrade.
func programPath() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	if inPath, err := exec.LookPath("pim-ssh"); err == nil {
		if target, _ := filepath.EvalSymlinks(inPath); target == self {
			return inPath, nil
		}
	}
	return self, nil
}

// matchCriteria returns the Match line that runs the program. It lists the hosts, so that ssh to any other host needs
// neither a shell nor the program. ssh passes account and host to the shell, and they may come from a stranger's URL
// (CVE-2023-51385). So it runs nothing for an account with characters that the shell would obey.
func matchCriteria(program string, windows bool, addresses []string) (string, error) {
	command, special := "test -x '"+program+"' && exec '"+program+"'", "'"
	err := checkPaths(special, program)
	if windows { // the shell is cmd.exe or sh
		command, err = windowsCommand(program)
		special += cmdSpecial
	}
	accounts := "*"
	for _, c := range special {
		accounts += ",!*" + string(c) + "*"
	}
	return fmt.Sprintf(`host "%s" user "%s" exec "%s match --port %%p -- '%%r@%%h'"`, hostList(addresses), accounts,
		command), err
}

// hostList returns the patterns of ssh_config that match these names and addresses on any port. Unless there are very
// many, they match nothing else.
func hostList(addresses []string) string {
	var patterns []string
	for _, address := range addresses {
		host, _ := hostaddr.Split(address)
		// A pool's pattern has one *, and more than that.
		if !plainHost.MatchString(strings.Replace(host, "*", "x", 1)) || strings.Trim(host, "*.") == "" {
			continue
		}
		host = strings.TrimSuffix(host, ".")
		patterns = append(patterns, host)
		if !strings.Contains(host, ":") && strings.Trim(host, "0123456789.") != "" { // a name may end with a dot
			patterns = append(patterns, host+".")
		}
	}
	slices.Sort(patterns)
	patterns = shorten(slices.Compact(patterns))
	excluded := []string{"!" + probeHost} // a list cannot be empty
	if slices.ContainsFunc(patterns, func(pattern string) bool { return strings.Contains(pattern, "*") }) {
		for _, c := range "'" + cmdSpecial { // as for accounts
			excluded = append(excluded, "!*"+string(c)+"*")
		}
	}
	return strings.Join(append(excluded, patterns...), ",")
}

// maxPatterns keeps ssh fast: it reads the list at every connection, to any host.
const maxPatterns = 4000

// shorten cuts sorted patterns to the longest prefixes of which there are at most maxPatterns. For a host that only
// shares such a prefix, pim-ssh match runs and exits with 1.
func shorten(patterns []string) []string {
	if len(patterns) <= maxPatterns {
		return patterns
	}
	cut := func(length int) (prefixes []string) {
		for _, pattern := range patterns {
			if prefix := pattern[:min(length, len(pattern))]; len(prefixes) == 0 || prefixes[len(prefixes)-1] != prefix {
				if prefixes = append(prefixes, prefix); len(prefixes) > maxPatterns {
					break
				}
			}
		}
		return prefixes
	}
	length := 1
	for len(cut(length+1)) <= maxPatterns {
		length++
	}
	prefixes := cut(length)
	for i, prefix := range prefixes {
		if len(prefix) == length {
			prefixes[i] += "*"
		}
	}
	return prefixes
}

// UpdateHostList tells ssh of the hosts that this program has learnt since setup. The included file has the time of
// the hosts that it lists, so a few calls of stat are enough to see that nothing is new.
func UpdateHostList(env *cli.Env) {
	path, _ := includedPath(env) // none without a home
	info, err := os.Stat(path)
	if err != nil {
		return
	}
	seenAt := namesChangedAt(env, filepath.Dir(path))
	if seenAt.IsZero() || seenAt.Equal(info.ModTime()) {
		return
	}
	if err := replaceHostList(env, path); err != nil {
		env.Term.Warn("cannot add new hosts to the ssh configuration: %s; try: pim-ssh account setup", err)
		return
	}
	_ = os.Chtimes(path, time.Time{}, seenAt) // else the next command reads the hosts again
}

func replaceHostList(env *cli.Env, path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	const start = "\nMatch host \""
	before, rest, _ := strings.Cut(string(data), start)
	old, after, found := strings.Cut(rest, `"`)
	if !found {
		return fmt.Errorf("no host list found in %s", path)
	}
	if list := hostList(knownNames(env, filepath.Dir(path))); list != old {
		return cli.WriteFile(path, []byte(before+start+list+`"`+after), 0o600)
	}
	return nil
}

func checkPaths(special string, paths ...string) error {
	for _, path := range paths {
		if at := strings.IndexAny(filepath.ToSlash(path), special); at >= 0 {
			return cli.Invalid("move it to a path without that character, or connect with pim-ssh access ssh",
				"cannot use %s in ssh_config, because the path contains %q", path, path[at:at+1])
		}
	}
	return nil
}
