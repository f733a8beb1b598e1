package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/invite"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/cluster/storage"
	"pim-ssh/cmd/internal/program"
)

// lineLife leaves time for a second steward to sign the revision that adds the broker.
const lineLife = statement.Day

// setupFlags are those of pim-brokerd setup.
type setupFlags struct {
	address, name, dir, config string
	caType                     statement.KeyType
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

// setupCommand prepares a broker that waits for its first policy, and prints the line with which an admin hands it one.
func setupCommand(flags *flag.FlagSet) program.Action {
	var f setupFlags
	flags.StringVar(&f.address, "address", "", "the `HOST:PORT` at which users, hosts and other brokers reach this broker")
	flags.StringVar(&f.name, "name", "", "this broker's `NAME` in the policy (default: the first part of its host name)")
	flags.Var(&f.caType, "ca-type", "the `TYPE` of a new CA key: ed25519 (the default) or ecdsa")
	flags.StringVar(&f.config, "config", "", "use `FILE` instead of "+configFile+"; implies --no-start")
	flags.StringVar(&f.dir, "dir", "", "keep the keys and data in `DIR`; implies --no-start")
	flags.BoolVar(&f.noStart, "no-start", false, "do not enable and start pim-brokerd.service")
	flags.BoolVar(&f.json, "json", false, "print the result as JSON")
	flags.Bool("yes", false, "accepted for scripts; the command never prompts")
	return func(context.Context, []string) error {
		if f.address == "" {
			return program.Usagef("setup requires --address HOST:PORT")
		}
		if !policy.Dialable(f.address) {
			return program.Usagef("invalid address %.80q: expected HOST:PORT in lower case, such as b1.corp.example:7443", f.address)
		}
		return f.run()
	}
}

func (f setupFlags) run() error {
	c, err := f.settings()
	if err != nil {
		return err
	}
	result := setupJSON{State: "done"}
	switch _, err = storage.ReadID(c.Dir); {
	case err == nil:
		result.Broker, err = readName(c.Dir)
	case errors.Is(err, storage.ErrEmpty), errors.Is(err, storage.ErrDamaged) && isInvited(c.Dir):
		result, err = f.invite(c)
	}
	if err != nil {
		return withAdvice(err)
	}
	running, err := f.start(result.Line != "")
	if err != nil {
		return err
	}
	return f.print(result, running)
}

// settings reads broker.yaml, after creating it if there is none.
func (f setupFlags) settings() (config, error) {
	path := cmp.Or(f.config, configFile)
	c, err := readFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		if err = f.writeSettings(path); err == nil {
			c, err = readFile(path)
		}
	}
	if err != nil {
		return c, err
	}
	c = c.withDefaults()
	if dir, _ := filepath.Abs(f.dir); f.dir != "" && dir != filepath.Clean(c.Dir) {
		return c, fmt.Errorf("%s keeps the data in %s, not in %s; change dir in that file, or leave out --dir", path, c.Dir, dir)
	}
	_, listens, _ := net.SplitHostPort(c.Listen)
	if _, port, _ := net.SplitHostPort(f.address); port != listens {
		fmt.Fprintf(os.Stderr, "note: the broker listens on %s, not on port %s. Unless that port is forwarded, change listen in %s "+
			"and restart the broker.\n", c.Listen, port, path)
	}
	return c, nil
}

// firstSettings takes the listen address and the directory.
const firstSettings = `# The settings of this broker; see broker.yaml(5). Nothing here grants access: that is the policy's job.
# After a change, run: pim-brokerd check-config && systemctl restart pim-brokerd

listen: %q
dir: %q
`

// writeSettings creates broker.yaml. A broker that has data already keeps listening where it did without the file.
func (f setupFlags) writeSettings(path string) error {
	dir, err := filepath.Abs(cmp.Or(f.dir, brokerDir))
	if err != nil {
		return err
	}
	host, port, _ := net.SplitHostPort(f.address)
	listen := ":" + port
	if ip, _ := netip.ParseAddr(host); ip.IsLoopback() {
		listen = f.address
	}
	if _, err := storage.ReadID(dir); !errors.Is(err, storage.ErrEmpty) {
		listen = defaultListen
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(path, fmt.Appendf(nil, firstSettings, listen, dir), 0o600)
}

// invite creates the keys that are missing, and a line that replaces any earlier one.
func (f setupFlags) invite(c config) (setupJSON, error) {
	name, err := f.chooseName(c)
	if err != nil {
		return setupJSON{}, err
	}
	if isInvited(c.Dir) { // it has no policy yet, so its name may still change
		if err := atomicfile.Write(filepath.Join(c.Dir, nameFile), []byte(name+"\n"), 0o600); err != nil {
			return setupJSON{}, err
		}
	}
	listed, err := prepareKeys(c, name, f.caType)
	if err != nil {
		return setupJSON{}, err
	}
	listed.Address = f.address
	line, err := invite.New(invite.Broker, f.address, invite.BrokerPin(name, listed), clock().Add(lineLife))
	if err != nil {
		return setupJSON{}, fmt.Errorf("%w; use a shorter name for the broker, or its IP address", err)
	}
	err = invitation{Verifier: invite.Verifier(line.Password()), Expires: line.Expires}.write(c.Dir)
	return setupJSON{name, "waiting", line.Text(), line.Expires, "pim-ssh init " + line.Text()}, err
}

// chooseName prefers a name that the user has chosen, now or earlier, to one from the address or the machine.
func (f setupFlags) chooseName(c config) (statement.BrokerName, error) {
	if f.name != "" && c.Name != "" && f.name != string(c.Name) {
		return "", fmt.Errorf("broker.yaml names this broker %s; change name in that file, or leave out --name", c.Name)
	}
	earlier, _ := readName(c.Dir) // there is none at first
	if chosen := cmp.Or(f.name, string(c.Name), string(earlier)); chosen != "" {
		return statement.ParseBrokerName(chosen)
	}
	host, _, _ := net.SplitHostPort(f.address)
	if _, err := netip.ParseAddr(host); err == nil {
		host, _ = os.Hostname() // without one, the name is invalid
	}
	first, _, _ := strings.Cut(strings.ToLower(host), ".")
	name, err := statement.ParseBrokerName(first)
	if err != nil {
		return "", program.Usagef("%.70q cannot be the name of a broker; choose one with --name NAME", first)
	}
	return name, nil
}

// start starts a waiting broker, unless the unit would not find its files. It returns what to tell the user. A broker that
// has a policy is left as it is, because an operator may have stopped it.
func (f setupFlags) start(isWaiting bool) (string, error) {
	switch {
	case !isWaiting:
		return "", nil
	case f.config != "" || f.dir != "":
		return "Start it with: " + text.CommandLine([]string{"pim-brokerd", "run", "--config", cmp.Or(f.config, configFile)}), nil
	case f.noStart:
		return "Start it with: " + startLine, nil
	}
	_, err := startOrHint(true)
	return "It is running, and starts at boot.", err
}

func (f setupFlags) print(result setupJSON, running string) error {
	if f.json {
		line, err := json.Marshal(result)
		fmt.Fprintf(stdout, "%s\n", line)
		return err
	}
	if result.Line == "" {
		fmt.Fprintf(stdout, "Broker %s is already set up. Check it with: pim-ssh cluster status\n", result.Broker)
		return nil
	}
	fmt.Fprintf(os.Stderr, "Broker %s is ready for its first policy. %s\nUsers, hosts and other brokers must be able to reach %s.\n\n"+
		"To create a new deployment, run this on your own computer:\n\n", result.Broker, running, f.address)
	fmt.Fprintln(stdout, result.Next)
	fmt.Fprintf(os.Stderr, "\nTo add this broker to an existing deployment instead, give the same line to: pim-ssh cluster add LINE\n"+
		"Keep the line secret. It works once, and expires at %s. Running setup again replaces it.\n", result.Expires)
	return nil
}
