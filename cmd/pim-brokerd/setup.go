package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
	"pim-ssh/cmd/internal/program"
)

// joinCodeLife is how long a broker's join code is valid. It leaves time for a second steward to sign the revision that
// adds the broker.
const joinCodeLife = statement.Day

// setupFlags are those of pim-brokerd setup.
type setupFlags struct {
	address, name, dir, config string
	types                      keyTypes
	noStart, json              bool
}

// setupJSON is what setup prints with --json.
type setupJSON struct {
	Broker  statement.BrokerName `json:"broker"`
	State   string               `json:"state"` // waiting or done
	Line    string               `json:"line,omitzero"`
	Expires statement.Time       `json:"expires,omitzero"`
	Next    string               `json:"next,omitzero"`
}

// setupCommand prepares a broker to wait for its first policy, and prints the join code that an admin needs to send
// that policy.
func setupCommand(flags *flag.FlagSet) program.Action {
	var f setupFlags
	flags.StringVar(&f.address, "address", "", "the `HOST:PORT` at which users, hosts and other brokers reach this broker")
	flags.StringVar(&f.name, "name", "", "this broker's `NAME` in the policy (default: the first part of its host name)")
	f.types.declare(flags)
	flags.StringVar(&f.config, "config", "", "use `FILE` instead of "+configFile+"; implies --no-start")
	flags.StringVar(&f.dir, "dir", "", "keep the keys and data in `DIR`; implies --no-start")
	flags.BoolVar(&f.noStart, "no-start", false, "do not enable and start pim-brokerd.service")
	flags.BoolVar(&f.json, "json", false, "print the result as JSON")
	flags.Bool("yes", false, "accepted for scripts; the command never prompts")
	return func(context.Context, []string) error {
		if f.address == "" {
			return program.Usagef("setup requires --address HOST:PORT")
		}
		if err := checkAddress(f.address); err != nil {
			return program.Usagef("%v", err)
		}
		return f.run()
	}
}

// run checks the settings, the name and the port before it writes anything.
func (f setupFlags) run() error {
	path := cmp.Or(f.config, configFile)
	c, settings, err := f.settings(path)
	if err != nil {
		return err
	}

	_, err = storage.ReadID(c.Dir)
	isWaiting := errors.Is(err, storage.ErrEmpty) || (errors.Is(err, storage.ErrDamaged) && isInvited(c.Dir))
	result := setupJSON{State: "done"}
	if isWaiting {
		result.Broker, err = f.chooseName(c)
	} else if err == nil {
		result.Broker, err = readName(c.Dir)
	}
	if err != nil {
		return withAdvice(err)
	}

	// Start the broker only if it is still waiting for its first policy. If it already has one, an operator may have
	// stopped it on purpose.
	command := f.startCommand(path)
	starts := isWaiting && command == startLine && !f.noStart
	if starts {
		if err := checkPort(c); err != nil {
			return err
		}
	}

	if err := writeSettings(path, settings); err != nil {
		return err
	}
	if isWaiting {
		if result, err = f.invite(c, result.Broker); err != nil {
			return err
		}
	}

	if !starts {
		return f.print(result, "Start it with: "+command)
	}
	// Stop the service first, because an earlier setup may have started it on another address. Errors here are ignored,
	// since only the start has to succeed.
	_ = exec.Command("systemctl", "stop", "pim-brokerd").Run()
	_ = exec.Command("systemctl", "reset-failed", "pim-brokerd").Run()
	if _, err := startOrHint(true); err != nil {
		return err
	}
	return f.print(result, "It is running, and starts at boot.")
}

// settings returns the intended content of broker.yaml, both parsed and as text.
//
// Setup can be repeated with a new address while the broker is waiting for its first policy. In that case the "listen"
// setting is updated if an earlier setup wrote it, but kept if the user wrote it.
func (f setupFlags) settings(path string) (config, []byte, error) {
	dir, err := filepath.Abs(cmp.Or(f.dir, brokerDir))
	if err != nil {
		return config{}, nil, err
	}
	settings, err := bounded.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		settings = firstSettings(f.address, dir)
	} else if err != nil {
		return config{}, nil, err
	}

	c, err := parseConfig(path, settings)
	if err != nil {
		return c, nil, err
	}
	c = c.withDefaults()
	if f.dir != "" && dir != filepath.Clean(c.Dir) {
		return c, nil, fmt.Errorf("%s keeps the data in %s, not in %s; change dir in that file, or leave out --dir", path, c.Dir, dir)
	}

	earlierLine := listenLine(invitedAddress(c.Dir))
	if bytes.Contains(settings, earlierLine) {
		settings = bytes.Replace(settings, earlierLine, listenLine(f.address), 1)
		c.Listen = listenFor(f.address)
	}
	if c.Listen != listenFor(f.address) {
		fmt.Fprintf(os.Stderr, "note: the broker listens on %s. Unless connections to %s arrive there, change listen in %s "+
			"and restart the broker.\n", c.Listen, f.address, path)
	}
	return c, settings, nil
}

// settingsTemplate is the format string for a new broker.yaml. Its arguments are the listen line and the directory.
const settingsTemplate = `# The settings of this broker; see broker.yaml(5). Nothing here grants access: that is the policy's job.
# After a change, run: pim-brokerd check-config && systemctl restart pim-brokerd
%s
dir: %q
`

// firstSettings returns the text of a new broker.yaml. A broker that already has data has been running without this
// file, and therefore on the default listen address. For such a broker, the new file keeps the default address.
func firstSettings(address, dir string) []byte {
	if _, err := storage.ReadID(dir); !errors.Is(err, storage.ErrEmpty) {
		address = defaultListen
	}
	return fmt.Appendf(nil, settingsTemplate, listenLine(address), dir)
}

// listenFor returns the listen address for a broker's public address. Unless that is a loopback address, the broker
// listens on all interfaces. Binding to the public address could fail: it may be assigned late during boot, or belong
// to a NAT gateway.
func listenFor(address string) string {
	host, port, _ := net.SplitHostPort(address)
	if net.ParseIP(host).IsLoopback() {
		return address
	}
	return ":" + port
}

func listenLine(address string) []byte {
	return fmt.Appendf(nil, "\nlisten: %q", listenFor(address))
}

// writeSettings creates or replaces broker.yaml, unless it has this text already.
func writeSettings(path string, settings []byte) error {
	old, err := bounded.ReadFile(path)
	if bytes.Equal(old, settings) {
		return nil
	}
	if err == nil {
		fmt.Fprintf(os.Stderr, "note: changing listen in %s. A broker that you started yourself must be restarted.\n", path)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(path, settings, 0o600)
}

// checkPort returns an error if the broker would be unable to listen on its port. A busy port is accepted if an earlier
// setup gave this broker the same port, because the broker itself may be using it.
func checkPort(c config) error {
	listener, err := net.Listen("tcp", c.Listen)
	if err == nil {
		return listener.Close()
	}
	// The port may be busy because this broker already uses it, so compare it with the port in broker.yaml. If that
	// file is unreadable, assume that another program is using the port.
	saved, _ := readConfig("")
	_, port, _ := net.SplitHostPort(c.Listen)
	if errors.Is(err, syscall.EADDRINUSE) && isInvited(c.Dir) && strings.HasSuffix(saved.Listen, ":"+port) {
		return nil
	}
	return fmt.Errorf("nothing was changed: %w; choose another port, or set listen in %s", err, configFile)
}

// invite creates any missing keys, and a join code that replaces any earlier one.
func (f setupFlags) invite(c config, name statement.BrokerName) (setupJSON, error) {
	if isInvited(c.Dir) { // a broker without a policy can still be renamed
		if err := atomicfile.Write(filepath.Join(c.Dir, nameFile), []byte(name+"\n"), 0o600); err != nil {
			return setupJSON{}, err
		}
	}
	listed, err := prepareKeys(c, name, f.types)
	if err != nil {
		return setupJSON{}, err
	}

	listed.Address = f.address
	line, err := invite.New(invite.Broker, f.address, invite.BrokerPin(name, listed), clock().Add(joinCodeLife))
	if err != nil {
		return setupJSON{}, err
	}
	err = invitation{Verifier: invite.Verifier(line.Password()), Expires: line.Expires, Address: f.address}.write(c.Dir)
	return setupJSON{name, "waiting", line.Text(), line.Expires, "pim-ssh init " + line.Text()}, err
}

// chooseName returns the broker's name. It prefers a name that the user chose with --name, in broker.yaml or in an
// earlier setup. Otherwise it derives a name from the broker's address or the machine's host name.
func (f setupFlags) chooseName(c config) (statement.BrokerName, error) {
	if f.name != "" && c.Name != "" && f.name != string(c.Name) {
		return "", fmt.Errorf("broker.yaml names this broker %s; change name in that file, or leave out --name", c.Name)
	}
	earlier, _ := readName(c.Dir) // empty on the first run
	if string(earlier) == nameFor(invitedAddress(c.Dir)) && !hasPublished(c.Dir) {
		earlier = "" // The earlier name was just the default for the previous address, so do not treat it as the user's choice.
	}
	if chosen := cmp.Or(f.name, string(c.Name), string(earlier)); chosen != "" {
		return statement.ParseBrokerName(chosen)
	}

	first := nameFor(f.address)
	name, err := statement.ParseBrokerName(first)
	if err != nil {
		return "", program.Usagef("%.70q cannot be the name of a broker; choose one with --name NAME", first)
	}
	return name, nil
}

// nameFor returns the default name of a broker with this address. It may be invalid.
func nameFor(address string) string {
	host, _, _ := net.SplitHostPort(address)
	if net.ParseIP(host) != nil {
		host, _ = os.Hostname() // on an error, the name is empty and therefore invalid
	}
	first, _, _ := strings.Cut(strings.ToLower(host), ".")
	return first
}

// startCommand returns the command that starts this broker. With --config or --dir it cannot use the systemd service,
// which looks for its files only at the default paths.
func (f setupFlags) startCommand(path string) string {
	if f.config != "" || f.dir != "" {
		return "pim-brokerd run --config " + text.ShellWord(path)
	}
	if !filecheck.Exists("/run/systemd/system") {
		fmt.Fprintln(os.Stderr, "note: systemd is not running here, so you must start the broker yourself.")
		return "pim-brokerd run"
	}
	return startLine
}

func (f setupFlags) print(result setupJSON, running string) error {
	if f.json {
		line, err := json.Marshal(result)
		fmt.Fprintf(stdout, "%s\n", line)
		return err
	}
	if result.Line == "" {
		fmt.Fprintf(stdout, "Broker %s is already set up, and keeps its name and address. Check it with: pim-ssh cluster status\n"+
			"Is it stopped, as after a reinstall? %s\n", result.Broker, running)
		return nil
	}

	fmt.Fprintf(os.Stderr, "Broker %s is ready for its first policy. %s\nUsers, hosts and other brokers must be able to reach %s.\n\n"+
		"To create a new deployment, run this on your own computer:\n\n", result.Broker, running, f.address)
	fmt.Fprintln(stdout, result.Next)
	fmt.Fprintf(os.Stderr, "\nTo add this broker to an existing deployment instead, give the same join code to: pim-ssh cluster add CODE\n"+
		"If this machine replaces your only broker, run neither, and restore a backup: pim-ssh cluster restore --help\n"+
		"Keep the join code secret. It works once, and expires at %s. Running setup again replaces it.\n", result.Expires)
	return nil
}
