package ssh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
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

// If the included file is lost or damaged, ssh would treat an enrolled host like any other. So ssh also includes a spare
// file with the same settings, which applies only while the included file differs from its copy.
const (
	spareSuffix = ".spare"
	copySuffix  = ".copy"
)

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
	// ssh reads every file in logins, so a damaged one has to go. The next login makes a private directory.
	if err := cmp.Or(makePrivate(env, filepath.Dir(path)), os.RemoveAll(logins.dir)); err != nil {
		return "", err
	}
	names := knownNames(env, filepath.Dir(path))
	if len(names) == 0 { // the saved hosts may be lost, with no broker to fetch them from
		names = listedHosts(path)
	}
	criteria, err := matchCriteria(program, env.Windows, names)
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
		options = append(options, knownHostsCommand(program)+profileFlag(env)) // unless the login's file has a quicker one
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
	if env.Windows || strings.Contains(path, "'") { // the shell could not run this check
		return path, nil
	}
	unlessIntact := fmt.Sprintf(`!exec "exec cmp -s '%s' '%[1]s%s' 2>/dev/null" exec "`, path, copySuffix)
	spare := writtenBySetup + matchBlock(strings.Replace(criteria, `exec "`, unlessIntact, 1), options)
	return path, errors.Join(cli.WriteFile(path+copySuffix, []byte(text), 0o600),
		cli.WriteFile(path+spareSuffix, []byte(spare), 0o600))
}

// makePrivate keeps others out of a directory from which ssh includes files.
func makePrivate(env *cli.Env, dir string) error {
	_ = os.Chmod(dir, 0o700)               // the check finds out
	if env.CheckPrivate(dir+"/.") != nil { // it may be a link
		return cli.Invalid("set XDG_STATE_HOME to a directory that you own, or connect with pim-ssh access ssh",
			"cannot use %s in ssh_config, because it is not a private directory", dir)
	}
	return nil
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
	command := "test -x '" + program + "' && exec '" + program + "'"
	special := "'"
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
// many, they match nothing else. It adds them to any patterns that it is given.
func hostList(addresses []string, patterns ...string) string {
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
				prefixes = append(prefixes, prefix)
				if len(prefixes) > maxPatterns {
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
	path, err := includedPath(env)
	if err != nil {
		return
	}
	seenAt := namesChangedAt(env, filepath.Dir(path))
	names := sync.OnceValue(func() []string { return knownNames(env, filepath.Dir(path)) })
	for _, file := range []string{path, path + copySuffix, path + spareSuffix} {
		info, err := os.Stat(file)
		if err != nil || seenAt.IsZero() || seenAt.Equal(info.ModTime()) {
			continue
		}
		if err := replaceHostList(file, names()); err != nil {
			env.Term.Warn("cannot add new hosts to the ssh configuration: %s; try: pim-ssh login --setup", err)
			continue
		}
		_ = os.Chtimes(file, time.Time{}, seenAt) // else the next command reads the hosts again
	}
}

// WarnIfMoved reports an included file that setup wrote at another path. ssh reads it, but then looks for each login's
// options in the old place, and perhaps for this program too.
func WarnIfMoved(env *cli.Env) {
	path, _ := includedPath(env)     // none without a home
	included, _ := os.ReadFile(path) // none before setup
	_, rest, found := strings.Cut(string(included), `IdentityFile "`)
	writtenAt, _, _ := strings.Cut(rest, `"`)
	if !found || writtenAt == filepath.ToSlash(path) {
		return
	}
	before, _ := os.Stat(writtenAt) // a missing file is not the same
	now, _ := os.Stat(path)
	if !os.SameFile(before, now) {
		env.Term.Warn("ssh cannot use your grants, because %s has moved; try: pim-ssh login --setup", writtenAt)
	}
}

// replaceHostList removes no host, because damage to the saved hosts must not relax the check of its key. Setup does.
func replaceHostList(path string, names []string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	before, old, after := cutHostList(data)
	if after == "" {
		return fmt.Errorf("no host list found in %s", path)
	}
	if list := hostList(names, listedHosts(path)...); list != old {
		return cli.WriteFile(path, []byte(before+hostListStart+list+`"`+after), 0o600)
	}
	return nil
}

const hostListStart = "\nMatch host \""

func cutHostList(included []byte) (before, list, after string) {
	before, rest, _ := strings.Cut(string(included), hostListStart)
	list, after, _ = strings.Cut(rest, `"`)
	return before, list, after
}

// listedHosts returns the patterns for which an included file runs pim-ssh match.
func listedHosts(path string) []string {
	data, _ := os.ReadFile(path) // a missing file lists none
	_, list, _ := cutHostList(data)
	return slices.DeleteFunc(strings.Split(list, ","), func(pattern string) bool { return strings.HasPrefix(pattern, "!") })
}

// isLost reports whether the included file lists a host that the saved hosts no longer have.
func isLost(env *cli.Env, address string) bool {
	_, host := hostaddr.Spellings(address)
	matches := func(pattern string) bool {
		is, _ := filepath.Match(pattern, host)
		return is
	}
	path, _ := includedPath(env) // none without a home
	return slices.ContainsFunc(listedHosts(path), matches) &&
		!slices.ContainsFunc(strings.Split(hostList(knownNames(env, filepath.Dir(path))), ","), matches)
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
