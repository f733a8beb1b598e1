package enforce

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// sshd is one SSH server of this machine, with the options -f and -o of its command line. These override its
// configuration file.
type sshd struct{ args []string }

// config returns the configuration file that it reads.
func (s sshd) config() string {
	if i := slices.Index(s.args, "-f"); i >= 0 {
		return s.args[i+1]
	}
	return sshdConfig
}

// String returns the command to call it by hand.
func (s sshd) String() string {
	text := "sshd"
	for _, word := range s.args {
		if strings.Contains(word, " ") {
			word = "'" + word + "'"
		}
		text += " " + word
	}
	return text
}

// otherServers are SSH servers that cannot enforce grants: they do not read sshd_config, and Debian builds them without
// PAM.
var otherServers = []string{"dropbear", "tinysshd"}

// sshds returns Debian's own sshd, those that listen now, and those of systemd's services, each once.
func sshds(ctx context.Context) ([]sshd, []*Problem) {
	listening, strange, err := runningServers()
	if err != nil {
		strange = append(strange, unread("/proc", err)...)
	}
	services, err := services(ctx)
	if err != nil {
		strange = append(strange, finding("unread", "systemd", err.Error(), "systemctl status"))
	}
	var running [][]string
	for _, server := range listening {
		running = append(running, server.words)
	}
	found := []sshd{{}}
	for _, words := range slices.Concat(running, services) {
		s := sshd{configOptions(words)}
		if !slices.ContainsFunc(found, func(have sshd) bool { return slices.Equal(have.args, s.args) }) {
			found = append(found, s)
		}
	}
	return found, strange
}

// runningServer is the process of an sshd that listens.
type runningServer struct {
	dir   string // in /proc
	words []string
}

// runningServers returns root's sshds on this machine. It leaves out containers, and servers of other users: these open
// only their own account, and anybody could start one to block enforcement. strange has a finding for each other kind
// of SSH server.
func runningServers() (found []runningServer, strange []*Problem, err error) {
	programs, err := filepath.Glob("/proc/[0-9]*/exe")
	if err != nil {
		return nil, nil, err
	}
	here, err := os.Readlink("/proc/self/ns/pid")
	if err != nil {
		return nil, nil, err
	}
	for _, link := range programs {
		dir := filepath.Dir(link)
		program, err := os.Readlink(link)
		if err != nil {
			continue // ended meanwhile, or a kernel thread
		}
		name := strings.TrimSuffix(filepath.Base(program), " (deleted)")
		if name != "sshd" && !slices.Contains(otherServers, name) {
			continue
		}
		if space, err := os.Readlink(dir + "/ns/pid"); err != nil || space != here || !belongsToRoot(dir) {
			continue
		}
		if name != "sshd" {
			strange = append(strange, finding("sshd_of_another_make", name, name+" (process "+filepath.Base(dir)+
				") lets people in without asking pim-ssh", "stop it, or remove its package: apt remove "+name))
			continue
		}
		line, err := os.ReadFile(dir + "/cmdline")
		if err != nil {
			continue
		}
		if words := serverWords(line); words != nil {
			found = append(found, runningServer{dir, words})
		}
	}
	return found, strange, nil
}

func belongsToRoot(dir string) bool {
	info, err := os.Stat(dir)
	if err != nil {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Uid == 0
}

// serverWords returns the words that a listening sshd was started with. sshd shows itself as `sshd: /usr/sbin/sshd -D
// [listener] 0 of 10-100 startups`. The process of a connection, `sshd: alice [priv]`, has none.
func serverWords(cmdline []byte) []string {
	text := string(bytes.ReplaceAll(cmdline, []byte{0}, []byte{' '}))
	title, titled := strings.CutPrefix(text, "sshd: ")
	words, _, listens := strings.Cut(title, " [listener]")
	if titled && !listens {
		return nil
	}
	return strings.Fields(words)
}

// services returns the command lines of sshd in systemd's services, running or not. If no other unit names an sshd, it
// asks only for Debian's own service, because asking for all takes twenty times as long.
func services(ctx context.Context) ([][]string, error) {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return nil, nil
	}
	if onlyDebiansSSHD(unitDirs) {
		return serviceStarts(ctx, "ssh.service")
	}
	out, err := run(ctx, "systemctl", "show", "--all", "--property=ExecStart", "*.service")
	if err != nil {
		return nil, err
	}
	var found [][]string
	for line := range strings.Lines(out) {
		_, line, _ = strings.Cut(line, "argv[]=")
		line, _, _ = strings.Cut(line, " ; ")
		if words := strings.Fields(line); len(words) > 0 && filepath.Base(words[0]) == "sshd" {
			found = append(found, words)
		}
	}
	return found, nil
}

// unitDirs are the directories of units and their drop-ins.
var unitDirs = []string{
	"/etc/systemd/system", "/run/systemd/system", "/run/systemd/transient", "/run/systemd/control",
	"/run/systemd/generator", "/run/systemd/generator.early", "/run/systemd/generator.late",
	"/usr/local/lib/systemd/system", "/usr/lib/systemd/system",
}

// onlyDebiansSSHD reports whether only the units of Debian's openssh-server name an sshd. It returns false if it cannot
// read a unit.
func onlyDebiansSSHD(dirs []string) bool {
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() && (strings.HasSuffix(path, ".service") || strings.HasSuffix(path, ".conf")) {
				err = namesNoSSHD(path)
			}
			if errors.Is(err, fs.ErrNotExist) {
				return nil // the directory does not exist, or a link has no target
			}
			return err
		})
		if err != nil {
			return false
		}
	}
	return true
}

func namesNoSSHD(unit string) error {
	file, err := filepath.EvalSymlinks(unit)
	const debians = "/usr/lib/systemd/system/"
	if err != nil || file == debians+"ssh.service" || file == debians+"ssh@.service" {
		return err
	}
	text, err := os.ReadFile(file)
	if bytes.Contains(text, []byte("sshd")) {
		return errors.New(unit + " names an sshd")
	}
	return err
}

// withValue are sshd's options that take a value.
const withValue = "bCcEfghkopu"

// configOptions returns -f and -o with their values from a command line, which it reads like getopt.
func configOptions(words []string) []string {
	var kept []string
	for i := 1; i < len(words); i++ {
		letters, isOption := strings.CutPrefix(words[i], "-")
		at := strings.IndexAny(letters, withValue)
		if !isOption || at < 0 {
			continue
		}
		value := letters[at+1:]
		if value == "" && i+1 < len(words) {
			i++
			value = words[i]
		}
		// A process's title has no quotes. sshd takes no word outside of an option, so such words belong to this one.
		for letters[at] == 'o' && i+1 < len(words) && strings.IndexAny(words[i+1], "-$") != 0 {
			i++
			value += " " + words[i]
		}
		if letters[at] == 'f' || letters[at] == 'o' {
			kept = append(kept, "-"+letters[at:at+1], value)
		}
	}
	return kept
}
