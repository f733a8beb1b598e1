package openssh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostaddr"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// includedPath returns the path of the generated file that the user's ssh_config includes. The file contains local
// paths, so it is kept out of the configuration directory, which users copy between machines.
func includedPath(env *cli.Env) (string, error) {
	return env.StatePath("ssh_config")
}

// Setup writes two backups next to the generated ssh_config. Without them, losing that file would make ssh treat an
// enrolled host like any other host.
//
// The .spare file has the same settings, but ssh applies them only if the generated file is lost or damaged. To detect
// that, ssh compares the generated file with the .copy file, which is an exact copy.
const (
	spareSuffix = ".spare"
	copySuffix  = ".copy"
)

// writtenBySetup is the first line of the files that setup writes.
const writtenBySetup = "# Written by pim-ssh setup.\n"

// probeHost is a dummy host name for testing whether ssh reads our generated ssh_config. That file sets IdentityFile
// for this host to the file's own path. If "ssh -G pim-ssh.invalid" prints that path, ssh has read the file.
const probeHost = "pim-ssh.invalid"

// writeIncluded generates the ssh_config file that the user's ~/.ssh/config includes. It then checks that ssh accepts
// the file, because a single keyword that ssh does not know would break connections to all hosts.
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

	// Delete the directory of per-login ssh_config files, so that running setup gets rid of any damaged file there. The
	// next login recreates the directory with private permissions.
	if err := cmp.Or(makePrivate(env, filepath.Dir(path)), os.RemoveAll(logins.dir)); err != nil {
		return "", err
	}

	names := knownNames(env, filepath.Dir(path))
	// If this computer knows no hosts, keep those that the existing file lists. The locally saved hosts may have been
	// lost, with no broker reachable to fetch them again.
	if len(names) == 0 {
		names = listedHosts(path)
	}
	criteria, err := matchCriteria(program, env.Windows, names)
	if err != nil {
		return "", err
	}
	criteria = strings.Replace(criteria, " --port ", profileFlag(env)+" --port ", 1)

	options := slices.Concat(strictHostKeys, []string{localInclude(env, filepath.Join(logins.dir, "*.conf"))})
	if hasKnownHostsCommand(ctx, env) {
		// This is the default KnownHostsCommand. The file that pim-ssh match writes for a login may override it with a
		// faster one (see quickKnownHostsCommand).
		options = append(options, knownHostsCommand(program)+profileFlag(env))
	}

	text := writtenBySetup + matchBlock("originalhost "+probeHost, []string{"IdentityFile " + quotePath(path)}) +
		matchBlock(criteria, options)
	if err := cli.WriteFile(path, []byte(text), 0o600); err != nil {
		return "", err
	}
	_, errDirect := askSSH(ctx, "-F", path, probeHost) // Git's ssh finds no Include outside the home directory
	if err := cmp.Or(errDirect, tryInclude(ctx, env, filepath.Dir(path), path)); err != nil {
		os.Remove(path)
		hint := "install OpenSSH 8.4 or later"
		if isAboutPermissions(err) {
			os.Remove(path + spareSuffix) // ssh would also reject the one from an earlier setup
			hint = "set XDG_STATE_HOME to a directory where files keep their owner and mode, or connect with pim-ssh access ssh"
		}
		return "", cli.Invalid(hint, "ssh rejected the generated configuration: %v", err)
	}

	// The rest of this function writes the two backups (see spareSuffix). They depend on the cmp shell command below,
	// so skip them where it would not work: on Windows, or if the path contains a single quote.
	if env.Windows || strings.Contains(path, "'") {
		return path, nil
	}
	unlessIntact := fmt.Sprintf(`!exec "exec cmp -s '%s' '%[1]s%s' 2>/dev/null" exec "`, path, copySuffix)
	spare := writtenBySetup + matchBlock(strings.Replace(criteria, `exec "`, unlessIntact, 1), options)
	return path, errors.Join(cli.WriteFile(path+copySuffix, []byte(text), 0o600),
		cli.WriteFile(path+spareSuffix, []byte(spare), 0o600))
}

// localInclude returns an Include line for a file that only this computer reads. It has the full path, except on Windows;
// see includeArgument.
func localInclude(env *cli.Env, path string) string {
	if env.Windows {
		return "Include " + includeArgument(env, path)
	}
	return "Include " + quotePath(path)
}

// tryInclude returns an error if ssh rejects the configuration file at path, which may be missing. It includes the file
// from a temporary one in dir, because ssh does not check the owner and permissions of a file that -F names.
func tryInclude(ctx context.Context, env *cli.Env, dir, path string) error {
	outer := filepath.Join(dir, "try-"+strconv.Itoa(os.Getpid()))
	if err := cli.WriteFile(outer, []byte(localInclude(env, path)+"\n"), 0o600); err != nil {
		return err
	}
	defer os.Remove(outer)
	_, err := askSSH(ctx, "-F", outer, probeHost)
	return err
}

func isAboutPermissions(err error) bool {
	return strings.Contains(err.Error(), "Bad owner or permissions")
}

// makePrivate keeps others out of a directory from which ssh includes files.
func makePrivate(env *cli.Env, dir string) error {
	keys.Protect(dir)
	_ = os.Chmod(dir, 0o700)               // CheckPrivate catches a failure
	if env.CheckPrivate(dir+"/.") != nil { // "/." follows dir if it is a symlink
		return cli.Invalid("set XDG_STATE_HOME to a directory that you own, or connect with pim-ssh access ssh",
			"cannot use %s in ssh_config, because it is not a private directory", dir)
	}
	return nil
}

// programPath returns the path of this program. It prefers a symlink in PATH to its target, because package managers
// move the target at each upgrade.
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

// matchCriteria returns the conditions of the ssh_config Match line that runs pim-ssh match. They start with a list of
// our hosts, so that ssh runs nothing for other hosts.
//
// They also exclude account names with shell metacharacters. ssh pastes the account and host into a shell command, and
// both may come from an untrusted URL (CVE-2023-51385).
func matchCriteria(program string, windows bool, addresses []string) (string, error) {
	command := "test -x '" + program + "' && exec '" + program + "'"
	special := "'"
	err := checkPaths(special, program)
	if windows { // On Windows the command must work in both cmd.exe and sh, because different ssh programs use different shells.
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

// hostList returns the comma-separated host patterns for an ssh_config Match line. The list has the given patterns, and
// the given addresses without their ports. A list of more than maxPatterns is shortened with wildcards, and may then
// match other hosts too.
func hostList(addresses []string, patterns ...string) string {
	for _, address := range addresses {
		host, _ := hostaddr.Split(address)
		// Skip names with unexpected characters. Allow one *, because host pools have name patterns such as web-*, but
		// not a * on its own, which would match every host.
		if !plainHost.MatchString(strings.Replace(host, "*", "x", 1)) || strings.Trim(host, "*.") == "" {
			continue
		}
		host = strings.TrimSuffix(host, ".")
		patterns = append(patterns, host)
		// Also match a DNS name that is typed with a trailing dot.
		if !strings.Contains(host, ":") && strings.Trim(host, "0123456789.") != "" {
			patterns = append(patterns, host+".")
		}
	}

	patterns = shorten(lists.SortedSet(patterns))

	excluded := []string{"!" + probeHost} // Start with a dummy entry, because ssh does not accept an empty pattern list.
	if slices.ContainsFunc(patterns, func(pattern string) bool { return strings.Contains(pattern, "*") }) {
		for _, c := range "'" + cmdSpecial { // exclude shell metacharacters, as matchCriteria does for accounts
			excluded = append(excluded, "!*"+string(c)+"*")
		}
	}
	return strings.Join(append(excluded, patterns...), ",")
}

// maxPatterns limits the number of host patterns in the generated ssh_config. ssh reads them all for every connection,
// to any host.
const maxPatterns = 4000

// shorten reduces a sorted list to at most maxPatterns by merging names with a common prefix: web101 and web102 may
// become web10*. It keeps the prefixes as long as possible. A wildcard that also matches an unrelated host is harmless,
// because pim-ssh match then tells ssh that the host is not ours.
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

// UpdateHostList adds newly fetched hosts to the generated ssh_config. It then gives that file the same modification
// time as the local host store. Later calls compare the two times, and skip the work if they are equal.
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
		_ = os.Chtimes(file, time.Time{}, seenAt) // on error, the next command just repeats the update
	}
}

// WarnIfMoved warns if the generated ssh_config has been moved since setup wrote it. The file contains absolute paths,
// which are then out of date. ssh would not find the options that pim-ssh match writes for each login, and might not
// find pim-ssh itself.
func WarnIfMoved(env *cli.Env) {
	path, _ := includedPath(env)     // "" if there is no home directory
	included, _ := os.ReadFile(path) // the file does not exist before setup
	_, rest, found := strings.Cut(string(included), `IdentityFile "`)
	writtenAt, _, _ := strings.Cut(rest, `"`)
	if !found || writtenAt == filepath.ToSlash(path) {
		return
	}
	before, _ := os.Stat(writtenAt) // Ignore both errors. If a file is missing, os.SameFile returns false, and we warn.
	now, _ := os.Stat(path)
	if !os.SameFile(before, now) {
		env.Term.Warn("ssh cannot use your grants, because %s has moved; try: pim-ssh login --setup", writtenAt)
	}
}

// replaceHostList adds names to the host list in a generated ssh_config.
//
// It never removes a name; only setup does that. The names come from the locally saved hosts, which may be damaged and
// incomplete. If a host dropped off the list, ssh would stop checking its key against the keys that pim-ssh has
// verified.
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

// listedHosts reads the generated ssh_config at path, and returns the host patterns on its Match line. ssh runs pim-ssh
// match for those hosts.
func listedHosts(path string) []string {
	data, _ := os.ReadFile(path) // a missing file gives an empty list
	_, list, _ := cutHostList(data)
	return slices.DeleteFunc(strings.Split(list, ","), func(pattern string) bool { return strings.HasPrefix(pattern, "!") })
}

// isLost reports whether a host has gone missing from the local host store, although the generated ssh_config still
// lists it.
func isLost(env *cli.Env, address string) bool {
	_, host := hostaddr.Spellings(address)
	matches := func(pattern string) bool {
		is, _ := filepath.Match(pattern, host)
		return is
	}
	path, _ := includedPath(env) // "" if there is no home directory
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
