package main

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/go-json-experiment/json"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policy/policyfile"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/certs/signer"
	"pim-ssh/cmd/internal/program"
)

//go:embed dev.yaml
var devPolicy string

// asScript is DIR/as, with which one person at one desk plays several.
//
//go:embed as.sh
var asScript []byte

// devTour is printed once everything runs, with the trial's directory in place of DIR. The hosts do not exist, so the
// tour has no ssh. Indented lines are commands, and a test runs them.
//
//go:embed devtour.txt
var devTour string

// devName is the name of the one broker.
const devName = "dev"

// devPolicySeconds is how long, in seconds, a dev deployment's policy lasts.
const devPolicySeconds = 90 * 24 * 3600

// devPeople are the people of dev.yaml; each gets a key in DIR/keys.
var devPeople = []statement.Person{"alice", "erin", "bob", "carol", "gwen", "dave", "frank", "mallory"}

// devCommand runs a whole deployment of one broker. It prints one line each: CHAIN=path of the chain file,
// ADDRESS=host:port, KEYS=directory with everybody's private key, and READY=1 last. DIR/ready holds the same lines.
func devCommand(flags *flag.FlagSet) program.Action {
	dir := flags.String("dir", "", "keep the trial in `DIR` (default: a temporary directory that is removed on exit)")
	listen := flags.String("listen", "127.0.0.1:0", "listen on `HOST:PORT`; port 0 picks a free port")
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
		d := deployment{dir: whole}
		if err := d.listenAndMakeKeys(ctx, *listen); err != nil {
			return err
		}
		defer d.listener.Close()
		if err := d.bootstrapOnce(); err != nil {
			return err
		}
		c, err := config{Dir: d.brokerDir()}.withName()
		if err != nil {
			return err
		}
		return serve(ctx, c, d.listener, func() error { return d.enrolAndPrint(ctx) })
	}
}

// deployment is everything dev keeps under one directory.
type deployment struct {
	dir      string
	listener net.Listener
	people   map[statement.Person]ssh.Signer
	chain    policy.Chain
}

func (d *deployment) brokerDir() string { return filepath.Join(d.dir, "broker") }
func (d *deployment) keysDir() string   { return filepath.Join(d.dir, "keys") }
func (d *deployment) chainFile() string { return filepath.Join(d.dir, "chain") }

// listenAndMakeKeys listens, at the earlier address when there was one, and reads or makes people's keys.
func (d *deployment) listenAndMakeKeys(ctx context.Context, listen string) error {
	if data, err := os.ReadFile(d.chainFile()); err == nil {
		if _, d.chain, err = readChain(data); err != nil {
			return fmt.Errorf("%s: %w", d.chainFile(), err)
		}
		listen = d.chain.Current().Brokers[devName].Address
	}
	var err error
	if d.listener, err = listenAt(ctx, listen); err != nil {
		return err
	}
	if err := os.MkdirAll(d.keysDir(), 0o700); err != nil {
		return err
	}
	d.people = map[statement.Person]ssh.Signer{}
	for _, person := range devPeople {
		path := filepath.Join(d.keysDir(), string(person))
		public, err := makeKey(statement.Ed25519, path, string(person))
		if err != nil {
			return err
		}
		if d.people[person], err = signer.Open(path); err != nil {
			return err
		}
		if err := os.WriteFile(path+".pub", []byte(string(public)+" "+string(person)+"\n"), 0o600); err != nil {
			return err
		}
	}
	return nil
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
	if err := bootstrap(config{Dir: d.brokerDir()}.withDefaults(), []statement.Proof{proof}, d.chain); err != nil {
		return err
	}
	line, err := json.Marshal(proof)
	if err != nil {
		return err
	}
	return os.WriteFile(d.chainFile(), append(line, '\n'), 0o600)
}

func (d *deployment) firstPolicy() (statement.Proof, error) {
	listed, err := makeKeys(d.brokerDir(), devName, statement.Ed25519)
	if err != nil {
		return statement.Proof{}, err
	}
	fill := []string{"@address@", d.listener.Addr().String(), "@identity@", string(listed.Identity),
		"@ca@", string(listed.CA), "@log@", string(listed.Log)}
	for person, held := range d.people {
		fill = append(fill, "@"+string(person)+"@",
			strings.TrimSpace(string(ssh.MarshalAuthorizedKey(held.PublicKey()))))
	}
	filled := strings.NewReplacer(fill...).Replace(devPolicy)
	if err := os.WriteFile(filepath.Join(d.dir, "policy.yaml"), []byte(filled), 0o600); err != nil {
		return statement.Proof{}, err
	}
	doc, err := policyfile.Read("dev.yaml", []byte(filled))
	if err != nil {
		return statement.Proof{}, err
	}
	payload, err := policy.Draft(policy.Chain{}.Next(doc, clock()+devPolicySeconds))
	if err != nil {
		return statement.Proof{}, err
	}
	return statement.SignPayload(statement.KindPolicy, payload, d.people["dave"])
}

// linkCLI makes DIR/as use the pim-ssh beside this program, whatever PATH is.
func (d *deployment) linkCLI() error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	link := filepath.Join(d.dir, "programs", "pim-ssh")
	if err := errors.Join(os.RemoveAll(filepath.Dir(link)), os.Mkdir(filepath.Dir(link), 0o700)); err != nil {
		return err
	}
	beside := filepath.Join(filepath.Dir(program), "pim-ssh")
	if _, err := os.Stat(beside); err != nil {
		return nil // then it is on PATH, or the shell says that it is not
	}
	return os.Symlink(beside, link)
}

// enrolAndPrint enrols the hosts and prints where everything is.
func (d *deployment) enrolAndPrint(ctx context.Context) error {
	if err := d.enrolHosts(ctx); err != nil {
		return err
	}
	var said bytes.Buffer
	fmt.Fprintf(&said, "CHAIN=%s\nADDRESS=%s\nKEYS=%s\nREADY=1\n", d.chainFile(), d.listener.Addr(), d.keysDir())
	as := filepath.Join(d.dir, "as")
	if err := os.WriteFile(as, asScript, 0o700); err != nil {
		return err
	}
	if err := d.linkCLI(); err != nil {
		return err
	}
	if _, err := stdout.Write(said.Bytes()); err != nil {
		return err
	}
	fmt.Fprint(os.Stderr, "\n", strings.ReplaceAll(devTour, "DIR", text.CommandLine([]string{d.dir})))
	return atomicfile.WriteNoSync(filepath.Join(d.dir, "ready"), said.Bytes())
}
