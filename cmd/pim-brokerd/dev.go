package main

import (
	"context"
	_ "embed"
	"encoding/json/v2"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/crypto/ssh"
	"golang.org/x/term"

	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/certs/signer"
	"pim-ssh/cluster"
	"pim-ssh/cmd/internal/program"
)

//go:embed dev.yaml
var devPolicy string

// asScript is installed as DIR/as. It runs commands as one of the trial's users, so that one person can play them all.
//
//go:embed as.sh
var asScript string

// tourScript creates a pending request, and prints a guided tour of the trial.
//
//go:embed devtour.sh
var tourScript string

// devName is the name of the trial's only broker.
const devName = "dev"

// devPolicySeconds is how long, in seconds, a dev deployment's policy lasts.
const devPolicySeconds = 90 * 24 * 3600

// devPeople are the users in dev.yaml. Each gets a key in DIR/keys.
var devPeople = []statement.Person{"alice", "erin", "bob", "carol", "gwen", "dave", "frank", "mallory"}

// devCommand runs a throwaway deployment with a single broker.
//
// Scripts run it without the guided tour, and depend on how it then behaves. The deployment must start with no requests
// or host reports, and the connection details in the file DIR/ready must also be printed to stdout.
func devCommand(flags *flag.FlagSet) program.Action {
	dir := flags.String("dir", "", "keep the trial in `DIR` (default: a temporary directory that is removed on exit)")
	listen := flags.String("listen", "127.0.0.1:0", "listen on `HOST:PORT`; port 0 picks a free port")
	// The tour is on by default only for interactive use. Checking stdout is not enough, because a process that a
	// script starts in the background may still have the terminal as its stdout.
	isInteractive := term.IsTerminal(syscall.Stdin) && term.IsTerminal(syscall.Stdout)
	tour := flags.Bool("tour", isInteractive, "simulate the hosts and print a tour, as on a terminal")
	return func(ctx context.Context, _ []string) error {
		if *dir == "" {
			made, err := os.MkdirTemp("", "pim-ssh-dev-")
			if err != nil {
				return err
			}
			defer os.RemoveAll(made)
			*dir = made
		}
		whole, err := filepath.Abs(*dir)
		if err != nil {
			return err
		}

		d := deployment{dir: whole, hasTour: *tour}
		if err := d.listenAndMakeKeys(ctx, *listen); err != nil {
			return err
		}
		defer d.listener.Close()
		if err := d.bootstrapOnce(); err != nil {
			return err
		}
		c, err := config{Dir: d.path("broker")}.withName()
		if err != nil {
			return err
		}

		if d.hasTour {
			log, err := os.OpenFile(d.path("broker.log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
			if err != nil {
				return err
			}
			terminal := os.Stderr
			defer func() { os.Stderr = terminal }() // so that a fatal error reaches the terminal
			os.Stderr = log
		}

		d.log = program.NewLog()
		return serve(ctx, c, d.listener, func(node *cluster.Node) error {
			d.node = node
			return d.start(ctx)
		})
	}
}

// deployment is the throwaway deployment that `pim-brokerd dev` runs. All of its files are under dir.
type deployment struct {
	dir      string
	listener net.Listener
	people   map[statement.Person]statement.Key
	chain    policy.Chain
	dave     ssh.Signer // key of dave, the trial's steward and operator
	hasTour  bool
	node     *cluster.Node
	log      *slog.Logger
}

func (d *deployment) path(name string) string { return filepath.Join(d.dir, name) }

// listenAndMakeKeys opens the listener, at the address of an earlier run if there was one, and loads or creates the
// users' keys.
func (d *deployment) listenAndMakeKeys(ctx context.Context, listen string) error {
	if data, err := os.ReadFile(d.path("chain")); err == nil {
		if _, d.chain, err = readChain(data); err != nil {
			return fmt.Errorf("%s: %w", d.path("chain"), err)
		}
		listen = d.chain.Current().Brokers[devName].Address
	}
	var err error
	if d.listener, err = listenAt(ctx, listen); err != nil {
		return err
	}

	if err := os.MkdirAll(d.path("keys"), 0o700); err != nil {
		return err
	}
	d.people = map[statement.Person]statement.Key{}
	for _, person := range devPeople {
		path := filepath.Join(d.path("keys"), string(person))
		public, err := makeKey(statement.P384, path, string(person))
		if err != nil {
			return err
		}
		d.people[person] = public
		if err := os.WriteFile(path+".pub", []byte(string(public)+" "+string(person)+"\n"), 0o600); err != nil {
			return err
		}
	}
	d.dave, err = signer.Open(d.path("keys/dave"))
	return err
}

// bootstrapOnce signs the first policy and bootstraps the broker, unless that was done before.
func (d *deployment) bootstrapOnce() error {
	if d.chain.Ref().Revision != 0 {
		return nil
	}
	proof, err := d.firstPolicy()
	if err != nil {
		return fmt.Errorf("first policy: %w", err)
	}
	if d.chain, err = policy.Genesis(proof); err != nil {
		return err
	}
	if err := bootstrap(config{Dir: d.path("broker")}.withDefaults(), []statement.Proof{proof}, d.chain); err != nil {
		return err
	}

	line, err := json.Marshal(proof)
	if err != nil {
		return err
	}
	return os.WriteFile(d.path("chain"), append(line, '\n'), 0o600)
}

func (d *deployment) firstPolicy() (statement.Proof, error) {
	listed, err := prepareKeys(config{Dir: d.path("broker")}.withDefaults(), devName, keyTypes{})
	if err != nil {
		return statement.Proof{}, err
	}

	listed.Address = d.listener.Addr().String()
	fill := []string{"@broker@", policyfile.BrokerEntry(listed, strconv.Quote)}
	for person, key := range d.people {
		fill = append(fill, "@"+string(person)+"@", string(key))
	}
	filled := strings.NewReplacer(fill...).Replace(devPolicy)
	if d.hasTour {
		filled = strings.Replace(filled, "count: 2", "count: 1", 1) // so that bob alone can grant root
		filled += "\n# Shown at the top of every web page.\nname: Trial with simulated hosts\n"
	}

	doc, err := policyfile.Read("dev.yaml", []byte(filled))
	if err != nil {
		return statement.Proof{}, err
	}
	payload, err := policy.Draft(policy.Chain{}.Next(doc, clock()+devPolicySeconds))
	if err != nil {
		return statement.Proof{}, err
	}
	proof, err := statement.SignPayload(statement.KindPolicy, payload, d.dave)
	if err != nil {
		return statement.Proof{}, err
	}
	source := policyfile.SetOrigin([]byte(filled), statement.PolicyRef{Revision: 1, Hash: proof.Hash()}, statement.PolicyRef{})
	return proof, os.WriteFile(d.path("policy.yaml"), source, 0o600)
}

// start starts the simulated hosts once the broker is ready. It then prints the guided tour or, without a tour, the
// broker's address and the paths of the policy and keys.
func (d *deployment) start(ctx context.Context) error {
	// Ignore the user's proxy setting, because a proxy could not reach this broker on the loopback address.
	os.Unsetenv("PIM_SSH_PROXY")
	for name := range devHosts {
		if err := d.startHost(ctx, name); err != nil {
			return fmt.Errorf("host %s: %w", name, err)
		}
	}

	self, err := os.Executable()
	if err != nil {
		return err
	}
	as := strings.NewReplacer("'@dir@'", text.ShellLine(d.dir), "'@programs@'", text.ShellLine(filepath.Dir(self))).Replace(asScript)
	if err := os.WriteFile(d.path("as"), []byte(as), 0o700); err != nil {
		return err
	}

	ready := fmt.Appendf(nil, "CHAIN=%s\nADDRESS=%s\nKEYS=%s\nREADY=1\n", d.path("chain"), d.listener.Addr(), d.path("keys"))
	if d.hasTour {
		tour := exec.Command("/bin/sh", "-c", tourScript, "tour", text.CommandLine([]string{d.dir}))
		tour.Dir = d.dir
		tour.Stdout = stdout
		tour.Stderr = os.Stderr
		err = tour.Run()
	} else {
		fmt.Fprintln(os.Stderr, "For a guided tour with simulated hosts, add --tour.")
		_, err = stdout.Write(ready)
	}
	if err != nil {
		return err
	}
	return atomicfile.WriteNoSync(d.path("ready"), ready)
}
