package doctor

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/sudoers/sudoersfile"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
)

// HashInputs returns a hash that changes whenever the checks of an enforcing host could give a different result. It
// runs the cheap checks and hashes their findings. For checks that start sshd or sudo's tools, it hashes those
// programs' inputs. It omits the connections to brokers, which the agent watches itself. After an error, all checks
// must run.
func HashInputs(ctx context.Context, p HostState) (string, error) {
	if p.Unread != nil {
		return "", p.Unread
	}
	host, err := p.host().WithAccounts()
	if err != nil {
		return "", err
	}

	all := p.servers(ctx)
	c := checker{host.WithServers(all.Servers)}
	sum := sha256.New()
	fmt.Fprintln(sum, p.Chain.Ref(), p.Host, all.Others, c.cheapFindings(ctx), p.checkModuleRefuses())
	addHealthInputs(ctx, sum, p)

	matchesByUser, err := addSSHDInputs(sum, all.Servers)
	names := append(p.loginAccounts(), c.GrantOnly...)
	if matchesByUser {
		names = append(names, c.OtherAccounts()...)
	}

	err = errors.Join(err, all.ProcessesErr, all.ServicesErr, addEtc(sum), addSudoers(sum), addAccounts(ctx, sum, names))
	return hex.EncodeToString(sum.Sum(nil)), err
}

// cheapFindings runs the enforcement checks that start no program. They are so cheap that HashInputs hashes their
// results instead of their inputs. Checks that read only /etc need not be included, because addEtc already hashes the
// state of every file there.
func (p checker) cheapFindings(ctx context.Context) []Finding {
	_, refused := p.WithoutRefusedExemptions()
	return slices.Concat(refused, p.verifyPAM(), p.Verify(), verifyRuleFiles(configfiles.GrantRulesDir, openWindows),
		verifyOwners(p.Platform), p.VerifyBreakglass(ctx), p.VerifySELinux())
}

// addEtc adds the state of every file in /etc. That includes ld.so.cache, which changes when a library is upgraded.
func addEtc(sum hash.Hash) error {
	return filepath.WalkDir("/etc", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && d.Name() == ".git": // etckeeper's history can be far larger than the rest
			return fs.SkipDir
		case d.Type() == fs.ModeSymlink:
			addTargetState(sum, path)
		default:
			addFileState(sum, path)
		}
		return nil
	})
}

// addTargetState hashes the state of a file, following symlinks. It omits the timestamps of devices, directories and
// empty files, such as those in /proc, because they change even if the configuration does not.
func addTargetState(sum hash.Hash, path string) {
	switch info, err := os.Stat(path); {
	case err != nil:
		fmt.Fprintln(sum, err)
	case info.Mode().IsRegular() && info.Size() > 0:
		fmt.Fprintln(sum, path, system.StateOf(path))
	default:
		fmt.Fprintln(sum, path, info.Mode())
	}
}

// addSSHDInputs adds to the hash each sshd's command line, its configuration with all includes, and the state of every
// file that these mention. It reports whether any Match block depends on the user.
func addSSHDInputs(sum hash.Hash, servers []sshd.Server) (matchesByUser bool, err error) {
	for _, s := range servers {
		config, err := sshd.ReadConfig(s.ConfigFile())
		if err != nil {
			return false, err
		}
		if config.NeedsResolver() {
			return false, fmt.Errorf("the configuration of %s depends on DNS", s)
		}
		matchesByUser = matchesByUser || config.MatchesByUser()
		fmt.Fprintln(sum, s.Args, config)
		for _, d := range append(s.Options(), config...) {
			for _, word := range slices.Compact(append(strings.Fields(d.Value), d.Value)) {
				if filepath.IsAbs(word) {
					addTargetState(sum, word)
				}
			}
		}
	}
	return matchesByUser, nil
}

// addSudoers adds sudoers and all its includes to the hash. It returns an error if our parser had to skip a line,
// because we cannot know what that line means to sudo.
func addSudoers(sum hash.Hash) error {
	hostname, _ := os.Hostname() // needed only to expand %h in sudoers includes
	read, err := sudoersfile.Read("/", hostname, configfiles.SudoersFile)
	// Use %#v, because %v omits the names of options.
	fmt.Fprintf(sum, "%s %#v %q %q\n", hostname, read.File, read.Scopes, read.Special)
	return errors.Join(append(read.Skipped, err)...)
}

// addAccounts adds what the name service says about accounts, and the state of their shells.
func addAccounts(ctx context.Context, sum hash.Hash, all []statement.Account) error {
	names := text.Strings(lists.SortedSet(all))
	for _, command := range [][]string{{"getent", "passwd"}, {"getent", "shadow"}, {"id", "-Gn"}} {
		out, err := system.Run(ctx, nil, command[0], slices.Concat(command[1:], []string{"--"}, names)...)
		// These tools fail if one account is missing, but still print the others. Root always exists.
		if exit, ran := errors.AsType[*exec.ExitError](err); err != nil && (!ran || !exit.Exited() || len(out) == 0) {
			// Return only the underlying error. The text of err quotes the command's output, which may contain password
			// hashes.
			return fmt.Errorf("cannot run %s: %w", strings.Join(command, " "), errors.Unwrap(err))
		}
		fmt.Fprintf(sum, "%q\n", out)
		if command[1] == "passwd" {
			for _, account := range system.ParsePasswd(string(out)) {
				addTargetState(sum, account.Shell)
			}
		}
	}
	return nil
}
