package ssh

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

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/client"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// logins is the directory of what one login leaves for the next minute. Above all that is the ssh_config of each
// destination: Match exec can only say yes or no, but ssh reads an Include below it after the command has run. So
// pim-ssh match answers by writing a file.
//
// It is not in the runtime directory: that may be in /tmp, and ssh refuses every host if somebody else's file is
// included.
type logins struct {
	dir string
	env *cli.Env
}

func loginsOf(env *cli.Env) (logins, error) {
	state, err := env.StateDir()
	return logins{filepath.Join(state, "logins"), env}, err
}

// loginFileLife is the age from which the next login removes a file. Every ssh to an enrolled host reads all of them.
const loginFileLife = time.Minute

var (
	plainHost = regexp.MustCompile(`^[A-Za-z0-9.:-]+$`)
	plainPort = regexp.MustCompile(`^[0-9]+$`)
)

// check refuses a destination that cannot be written into a file's name or a Match line. It may come from a stranger,
// in the URL of a git submodule.
func (d destination) check() error {
	_, err := statement.ParseAccount(string(d.account))
	if err != nil || !plainHost.MatchString(d.host) || !plainPort.MatchString(d.port) {
		return fmt.Errorf("%q on %q is not a valid account and host for a login", d.account, d.host)
	}
	return nil
}

// write gives ssh the options for a destination, and for a host's name also its address.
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
		if !l.env.Windows { // there anybody can make C:\etc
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
	// Once HostName is set, ssh also takes the file of an earlier login by that address.
	dialled := destination{d.account, address, cmp.Or(port, d.port)}
	if err := l.separatePorts(dialled); err != nil {
		return err
	}
	if path := l.configOf(dialled); path != l.configOf(d) && exists(path) &&
		host.Token.Pool == "" { // the address of a pool's host may be another host's
		err = l.writeConfig(dialled, options)
	}
	options = append(options, "HostKeyAlias "+string(host.Token.Name), "HostName "+address)
	if port != "" {
		options = append(options, "Port "+port)
	}
	return errors.Join(err, l.writeConfig(d, options))
}

// forgetLogin removes the options of an earlier login, whose host keys may no longer count.
func forgetLogin(env *cli.Env, d destination) {
	l, _ := loginsOf(env) // there are none without a home
	os.Remove(l.configOf(d))
	os.Remove(l.configOf(destination{d.account, d.host, defaultPort}))
}

func (l logins) configOf(d destination) string {
	place := strings.ReplaceAll(strings.ToLower(d.host), ":", "+") + "_" + d.port
	return filepath.Join(l.dir, keys.LoginName(d.account, place)+".conf")
}

func (l logins) writeConfig(d destination, options []string) error {
	criteria := fmt.Sprintf(`host %s user "%s"`, d.host, d.account)
	if exists(l.portsMarkOf(d)) {
		criteria += portCriterion(d.port)
	}
	return l.renew(l.configOf(d), matchBlock(criteria, options))
}

// portCriterion makes ssh start a shell, because Match cannot compare ports itself.
func portCriterion(port string) string { return ` exec "test %p = ` + port + `"` }

// portsMarkOf is a file that exists while an address is in use with a port other than the default.
func (l logins) portsMarkOf(d destination) string {
	return l.configOf(destination{d.account, d.host, defaultPort}) + ".ports"
}

// separatePorts keeps a login on another port from using the file for the default port, since several hosts may share an
// address. Until then that file has no portCriterion, which saves most logins a shell. The caller holds the lock.
func (l logins) separatePorts(d destination) error {
	if d.port == defaultPort || l.env.Windows {
		return nil
	}
	if err := l.renew(l.portsMarkOf(d), "\n"); err != nil {
		return err
	}
	path := l.configOf(destination{d.account, d.host, defaultPort})
	text, _ := os.ReadFile(path) // usually there is none
	match, options, found := strings.Cut(string(text), "\n")
	if !found || strings.HasSuffix(match, portCriterion(defaultPort)) {
		return nil
	}
	return l.renew(path, match+portCriterion(defaultPort)+"\n"+options)
}

// renew makes a file last for another minute. It replaces only one that differs: Windows refuses that while an ssh
// reads it.
func (l logins) renew(path, text string) error {
	if old, _ := os.ReadFile(path); string(old) == text {
		return os.Chtimes(path, time.Time{}, l.env.Now())
	}
	return cli.WriteFile(path, []byte(text), 0o600)
}

// lockAndSweep removes the old files. The lock keeps it from removing one that another login has just renewed.
func (l logins) lockAndSweep() (unlock func(), err error) {
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		return nil, err
	}
	unlock = lockDir(l.dir)
	files, _ := os.ReadDir(l.dir) // the next login sweeps again
	for _, file := range files {
		if file.Name() != "lock" && !l.isYounger(file.Name(), loginFileLife) {
			os.Remove(filepath.Join(l.dir, file.Name()))
		}
	}
	return unlock, nil
}

// lockDir locks nothing where that is not possible, as on some network file systems. At worst, one of several logins that
// start together then has to be repeated.
func lockDir(dir string) (unlock func()) {
	path := filepath.Join(dir, "lock")
	unlock, err := lockedfile.MutexAt(path).Lock()
	atomicfile.Created(path)
	if err != nil {
		return func() {}
	}
	return unlock
}

// isYounger is false also for a file that does not exist, or that was written before the clock was set far back.
func (l logins) isYounger(name string, than time.Duration) bool {
	info, err := os.Stat(filepath.Join(l.dir, name))
	return err == nil && l.env.Now().Sub(info.ModTime()).Abs() < than
}

// note makes an empty file, whose age isYounger tells.
func (l logins) note(name string) error {
	unlock, err := l.lockAndSweep()
	if err != nil {
		return err
	}
	defer unlock()
	return cli.WriteFile(filepath.Join(l.dir, name), nil, 0o600)
}

// notePrepared records that a process of ssh has been given its options, and the person has been told what is wrong.
// It follows write, which has made and swept the directory.
func (l logins) notePrepared(pid int, account statement.Account) error {
	return os.WriteFile(filepath.Join(l.dir, keys.LoginName(account, strconv.Itoa(pid))), nil, 0o600)
}

// wasPrepared forgets after a few seconds, before another process can have the same id.
func (l logins) wasPrepared(pid int, account statement.Account) bool {
	return l.isYounger(keys.LoginName(account, strconv.Itoa(pid)), 5*time.Second)
}

func matchBlock(criteria string, options []string) string {
	return strings.Join(append([]string{"Match " + criteria}, options...), "\n\t") + "\n"
}
