package sshd

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/units"
)

// otherServers are SSH servers that cannot enforce grants: they read neither sshd_config nor our PAM lines.
var otherServers = []string{"dropbear", "tinysshd"}

// Other is an SSH server other than OpenSSH that runs as root.
type Other struct{ Name, PID string }

// Found lists the SSH servers of this machine.
type Found struct {
	Servers      []Server // the default sshd, running sshds and those of systemd services, without duplicates
	Others       []Other
	ProcessesErr error // the error from searching the running processes; if set, the lists may be incomplete
	ServicesErr  error // the error from querying systemd's services; if set, Servers may be incomplete
}

// Find looks for the SSH servers of this machine.
func Find(ctx context.Context, platform configfiles.Platform) Found {
	running, others, processesErr := runningServers()
	ofServices, servicesErr := services(ctx, platform)
	var commandLines [][]string
	for _, server := range running {
		commandLines = append(commandLines, rejoin(server.words, ofServices))
	}

	servers := []Server{{SSH: platform.SSH}}
	for _, words := range append(commandLines, ofServices...) {
		args := configOptions(words)
		if !slices.ContainsFunc(servers, func(s Server) bool { return slices.Equal(s.Args, args) }) {
			servers = append(servers, Server{platform.SSH, args})
		}
	}
	return Found{servers, others, processesErr, servicesErr}
}

// runningServer is the process of an sshd that listens.
type runningServer struct {
	dir   string // the process's directory in /proc
	words []string
}

// runningServers returns the SSH servers that run as root on this machine, outside containers.
//
// A server that an ordinary user runs gives access only to that user's account, and is ignored. Otherwise any user
// could start one to keep the host from enforcing grants.
func runningServers() (found []runningServer, others []Other, err error) {
	programs, _ := filepath.Glob("/proc/[0-9]*/exe") // the pattern is valid
	here, err := os.Readlink("/proc/self/ns/pid")
	if err != nil {
		return nil, nil, err
	}

	for _, link := range programs {
		dir := filepath.Dir(link)
		program, err := os.Readlink(link)
		if err != nil {
			continue // the process has exited, or is a kernel thread
		}

		name := strings.TrimSuffix(filepath.Base(program), " (deleted)")
		if name != "sshd" && !slices.Contains(otherServers, name) {
			continue
		}
		if space, err := os.Readlink(dir + "/ns/pid"); err != nil || space != here || !belongsToRoot(dir) {
			continue
		}
		if name != "sshd" {
			others = append(others, Other{name, filepath.Base(dir)})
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
	return found, others, nil
}

func belongsToRoot(dir string) bool {
	info, err := os.Stat(dir)
	if err != nil {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Uid == 0
}

// serverWords returns the command line of a listening sshd, from a process title such as `sshd: /usr/sbin/sshd -D
// [listener] 0 of 10-100 startups`. It returns nil for the process of a connection, such as `sshd: alice [priv]`.
func serverWords(cmdline []byte) []string {
	text := strings.ReplaceAll(string(cmdline), "\x00", " ")
	title, titled := strings.CutPrefix(text, "sshd: ")
	words, _, listens := strings.Cut(title, " [listener]")
	if titled && !listens {
		return nil
	}
	return strings.Fields(words)
}

// rejoin repairs a command line that was read from a process title, where an argument with spaces falls apart into
// several words. It joins words again if they equal one argument of a systemd service. Otherwise the -f in -o
// "AuthorizedKeysCommand /keys -f %f" would look like an option of sshd.
func rejoin(title []string, services [][]string) []string {
	title = slices.Clone(title)
	arguments := slices.Concat(services...)
	slices.SortStableFunc(arguments, func(a, b string) int { return len(b) - len(a) })
	for _, argument := range arguments {
		parts := strings.Fields(argument)
		for i := 0; len(parts) > 1 && i+len(parts) <= len(title); i++ {
			if slices.Equal(title[i:i+len(parts)], parts) {
				title = slices.Replace(title, i, i+len(parts), argument)
			}
		}
	}
	return title
}

// services returns the sshd command lines of all systemd services, running or not. Querying every service is twenty
// times slower than querying one. So if no other unit file mentions sshd, it queries only the distribution's SSH
// service.
func services(ctx context.Context, platform configfiles.Platform) ([][]string, error) {
	if !units.SystemdRuns() {
		return nil, nil
	}
	if onlyPackagedSSHD(platform, units.Dirs(platform)) {
		return units.CommandLines(ctx, platform.SSH.Service)
	}

	out, err := system.Run(ctx, nil, "systemctl", "show", "--all", "--property=Id,ExecStart", "*.service")
	if err != nil {
		return nil, err
	}

	var found [][]string
	for properties := range strings.SplitSeq(string(out), "\n\n") {
		id := idPattern.FindStringSubmatch(properties)
		if id == nil || !strings.Contains(properties, "sshd") {
			continue
		}
		lines, err := units.CommandLines(ctx, id[1]) // ask over D-Bus, because systemctl prints arguments without quotes
		if err != nil {
			return found, err
		}
		found = append(found, slices.DeleteFunc(lines, func(words []string) bool { return filepath.Base(words[0]) != "sshd" })...)
	}
	return found, nil
}

var idPattern = regexp.MustCompile(`(?m)^Id=(.+)$`)

// onlyPackagedSSHD reports whether no unit file in dirs mentions sshd, apart from those that the OpenSSH package
// installed. It returns false if it cannot read a unit file.
func onlyPackagedSSHD(platform configfiles.Platform, dirs []string) bool {
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() && (strings.HasSuffix(path, ".service") || strings.HasSuffix(path, ".conf")) {
				err = namesNoSSHD(platform, path)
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

func namesNoSSHD(platform configfiles.Platform, unit string) error {
	text, err := os.ReadFile(unit)
	if err != nil || !mayStartSSHD(text) {
		return err
	}
	file, err := filepath.EvalSymlinks(unit)
	dir := platform.UnitDirs.Packaged + "/"
	if err != nil || file == dir+platform.SSH.Service || file == dir+platform.SSH.ConnectionService {
		return err
	}
	return errors.New(unit + " names an sshd")
}

// mayStartSSHD reports whether a unit mentions sshd anywhere but in comments and After= or Before= lines.
func mayStartSSHD(unit []byte) bool {
	for line := range bytes.Lines(unit) {
		starts := func(prefix string) bool { return bytes.HasPrefix(line, []byte(prefix)) }
		if bytes.Contains(line, []byte("sshd")) && !slices.ContainsFunc([]string{"#", "After=", "Before="}, starts) {
			return true
		}
	}
	return false
}

// Options returns the settings that are given with -o on the server's command line. sshd reads these settings before it
// reads its configuration file.
func (s Server) Options() Config {
	var options Config
	for pair := range slices.Chunk(s.Args, 2) {
		if pair[0] == "-o" {
			d := parseDirective(pair[1])
			d.File = "sshd's command line"
			options = append(options, d)
		}
	}
	return options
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

		// A process title has no quotes, so -o "Port 22" appears as three words. sshd takes no positional arguments, so
		// every word up to the next option must be part of the value.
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
