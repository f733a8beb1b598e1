package openssh

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/rogpeppe/go-internal/lockedfile"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// logins is the directory through which pim-ssh match passes options to ssh. ssh runs pim-ssh match from a "Match exec"
// line, and sees only its exit code. So pim-ssh match writes the options for each destination to a short-lived
// ssh_config file here. ssh then reads that file through an Include below the Match line.
//
// The files are kept under the state directory. The runtime directory is unsuitable, because it may be in /tmp, which
// other users can write to. ssh refuses every connection if an included file belongs to another user.
type logins struct {
	dir string
	env *cli.Env
}

func loginsOf(env *cli.Env) (logins, error) {
	state, err := env.StateDir()
	return logins{filepath.Join(state, "logins"), env}, err
}

// loginFileLife is how long files stay in the logins directory. It is short because ssh reads all the per-login
// ssh_config files on every connection to an enrolled host.
const loginFileLife = time.Minute

var (
	plainHost = regexp.MustCompile(`^[A-Za-z0-9.:-]+$`)
	plainPort = regexp.MustCompile(`^[0-9]+$`)
)

// check refuses a destination that is not safe to write into a file name or a Match line. The destination may be
// untrusted, for example if it comes from the URL of a git submodule.
func (d destination) check() error {
	_, err := statement.ParseAccount(string(d.account))
	if err != nil || !plainHost.MatchString(d.host) || !plainPort.MatchString(d.port) {
		return fmt.Errorf("%q on %q is not a valid account and host for a login", d.account, d.host)
	}
	return nil
}

// write saves the ssh options for a destination in a file that ssh reads next. If the user typed the name under which
// the host is enrolled, such as db1, it adds options that give ssh the host's real address.
func (l logins) write(d destination, host client.Host, options []string) error {
	unlock, err := l.lockAndSweep()
	if err != nil {
		return err
	}
	defer unlock()

	if setupNeedsHostKeyFile(l.env) {
		file, err := l.writeHostKeyFile(host)
		if err != nil {
			return err
		}
		// Setting GlobalKnownHostsFile replaces ssh's default, so list the default file too. Do not do so on Windows,
		// where any user could create C:\etc and put false host keys there.
		if !l.env.Windows {
			file += " /etc/ssh/ssh_known_hosts"
		}
		options = append(options, "GlobalKnownHostsFile "+file)
	} else if program, err := programPath(); err == nil && len(host.Keys) > 0 {
		options = append(options, quickKnownHostsCommand(program, host)+profileFlag(l.env))
	}

	if err := l.separatePorts(d); err != nil {
		return err
	}
	if d.hostName() != host.Token.Name {
		return l.writeConfig(d, options)
	}

	address, port := cli.HostAddress(host)
	// The HostName option below turns a name such as db1 into an address such as 10.0.0.5. If the user recently ran
	// "ssh 10.0.0.5", the file that we wrote for that login will then match this login too. Rewrite that file with the
	// current options.
	dialled := destination{d.account, address, cmp.Or(port, d.port)}
	if err := l.separatePorts(dialled); err != nil {
		return err
	}
	if path := l.configOf(dialled); path != l.configOf(d) && filecheck.Exists(path) &&
		// Leave the file alone if this host is in a pool. Another host may have the same address, and the file could
		// belong to a login to that host.
		host.Token.Pool == "" {
		err = l.writeConfig(dialled, options)
	}

	options = append(options, "HostKeyAlias "+string(host.Token.Name), "HostName "+address)
	if port != "" {
		options = append(options, "Port "+port)
	}
	return errors.Join(err, l.writeConfig(d, options))
}

// forgetLogin deletes the ssh options that were saved for an earlier login to this destination. They contain host keys
// that may no longer be valid.
func forgetLogin(env *cli.Env, d destination) {
	l, _ := loginsOf(env) // without a home directory there is nothing to remove
	os.Remove(l.configOf(d))
	os.Remove(l.configOf(destination{d.account, d.host, DefaultPort}))
}

func (l logins) configOf(d destination) string {
	place := strings.ReplaceAll(strings.ToLower(d.host), ":", "+") + "_" + d.port
	return filepath.Join(l.dir, keys.LoginName(d.account, place)+".conf")
}

func (l logins) writeConfig(d destination, options []string) error {
	criteria := fmt.Sprintf(`host %s user "%s"`, d.host, d.account)
	if filecheck.Exists(l.portsMarkOf(d)) {
		criteria += portCriterion(d.port)
	}
	return l.renew(l.configOf(d), matchBlock(criteria, options))
}

// portCriterion returns a Match criterion for a port. It needs a shell, because Match cannot compare ports itself.
func portCriterion(port string) string { return ` exec "test %p = ` + port + `"` }

// portsMarkOf returns the path of a marker file. The file exists if there was a recent login to this account and
// address on a non-default port.
func (l logins) portsMarkOf(d destination) string {
	return l.configOf(destination{d.account, d.host, DefaultPort}) + ".ports"
}

// separatePorts stops a login to a port such as 2222 from using the options that were saved for port 22, which may be a
// different host at the same address.
//
// The saved file for port 22 normally matches any port, because ssh has to start a shell to check the port.
// separatePorts adds that check to the file when another port is used. The caller must hold the directory's lock.
func (l logins) separatePorts(d destination) error {
	if d.port == DefaultPort || l.env.Windows {
		return nil
	}
	if err := l.renew(l.portsMarkOf(d), "\n"); err != nil {
		return err
	}
	path := l.configOf(destination{d.account, d.host, DefaultPort})
	text, _ := os.ReadFile(path) // the file usually does not exist
	match, options, found := strings.Cut(string(text), "\n")
	if !found || strings.HasSuffix(match, portCriterion(DefaultPort)) {
		return nil
	}
	return l.renew(path, match+portCriterion(DefaultPort)+"\n"+options)
}

// renew writes a file, or only updates its modification time if the content is unchanged. Windows cannot replace a file
// while ssh is reading it.
func (l logins) renew(path, text string) error {
	if old, _ := os.ReadFile(path); string(old) == text {
		return os.Chtimes(path, time.Time{}, l.env.Now())
	}
	return cli.WriteFile(path, []byte(text), 0o600)
}

// lockAndSweep locks the directory and removes the files that are older than loginFileLife. Without the lock, a
// concurrent login could refresh a file just after we found it too old, and we would still remove it.
func (l logins) lockAndSweep() (unlock func(), err error) {
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		return nil, err
	}
	unlock = lockDir(l.dir)
	files, _ := os.ReadDir(l.dir) // on error, the next login cleans up
	for _, file := range files {
		if file.Name() != "lock" && !l.isYounger(file.Name(), loginFileLife) {
			os.Remove(filepath.Join(l.dir, file.Name()))
		}
	}
	return unlock, nil
}

// lockDir locks a directory. If locking fails, as on some network file systems, it continues without the lock. At
// worst, one of several concurrent logins then has to be repeated.
func lockDir(dir string) (unlock func()) {
	path := filepath.Join(dir, "lock")
	unlock, err := lockedfile.MutexAt(path).Lock()
	atomicfile.Created(path)
	if err != nil {
		return func() {}
	}
	return unlock
}

// isYounger reports whether a file exists and is younger than the given age. A file dated far in the future counts as
// old, in case the clock was set back.
func (l logins) isYounger(name string, than time.Duration) bool {
	info, err := os.Stat(filepath.Join(l.dir, name))
	return err == nil && l.env.Now().Sub(info.ModTime()).Abs() < than
}

// note creates an empty marker file, for isYounger to check later.
func (l logins) note(name string) error {
	unlock, err := l.lockAndSweep()
	if err != nil {
		return err
	}
	defer unlock()
	return cli.WriteFile(filepath.Join(l.dir, name), nil, 0o600)
}

// notePrepared records that pim-ssh match has run for this ssh process. ssh may run pim-ssh match twice for one login,
// and the second run should not repeat the work or the error messages. Call logins.write first, because that creates
// the directory.
func (l logins) notePrepared(pid int, account statement.Account) error {
	return os.WriteFile(filepath.Join(l.dir, keys.LoginName(account, strconv.Itoa(pid))), nil, 0o600)
}

// wasPrepared reports whether notePrepared was called for this process in the last few seconds. The limit guards
// against PID reuse.
func (l logins) wasPrepared(pid int, account statement.Account) bool {
	return l.isYounger(keys.LoginName(account, strconv.Itoa(pid)), 5*time.Second)
}

func matchBlock(criteria string, options []string) string {
	return strings.Join(append([]string{"Match " + criteria}, options...), "\n\t") + "\n"
}
