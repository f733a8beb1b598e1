//go:build root && slow

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cmd/pim-ssh/cli"
)

// computer is where someone runs pim-ssh.
type computer struct {
	*user
	c     *company
	owner string
	keys  string // as a list in YAML
}

// newComputer replaces someone's computer by one with a new key and a new security key.
func (c *company) newComputer(owner string) *computer {
	pc := &computer{user: newUser(c.t, c.newDir(owner)), c: c, owner: owner}
	pc.now = c.now
	securityKey := signtest.SecurityEd25519(pc.dir)
	plainKey := brokertest.Key(c.t)
	public := func(key ssh.Signer) string {
		return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key.PublicKey())))
	}
	pc.keys = fmt.Sprintf("[%q, %q]", public(plainKey), public(securityKey))
	pc.env["SSH_AUTH_SOCK"] = signtest.Agent(c.t, plainKey, securityKey)
	c.must(os.Mkdir(pc.env["HOME"]+"/.ssh", 0o700))
	c.write(pc.env["HOME"]+"/.ssh/id_ed25519_sk_pin.pub", public(securityKey))
	c.computers[owner] = pc
	return pc
}

func (c *company) as(name string) *computer { return c.computers[name] }

// outcome is what a command has printed, and its exit code.
type outcome struct {
	stdout, stderr string
	code           int
}

func (o outcome) String() string { return fmt.Sprintf("exit %d\n%s%s", o.code, o.stdout, o.stderr) }

func (o outcome) err() error {
	if o.code == 0 {
		return nil
	}
	return errors.New(o.String())
}

// process is a command that has started.
type process struct {
	pc             *computer
	name           string
	stdout, stderr string // paths
	exited         chan int
}

var (
	quotedOrPlain = regexp.MustCompile(`"([^"]*)"|'([^']*)'|(\S+)`)
	commandTree   = sync.OnceValue(func() *cobra.Command { return commands(realEnv()) })
	joinCode      = regexp.MustCompile(`pim1\.[^\s"]+`)
)

// start starts a command of pim-ssh, and answers its questions with yes.
func (pc *computer) start(line string) *process {
	pc.c.tell("%s$ pim-ssh %s", pc.owner, joinCode.ReplaceAllString(line, "CODE"))
	var args []string
	for _, word := range quotedOrPlain.FindAllStringSubmatch(line, -1) {
		args = append(args, word[1]+word[2]+word[3])
	}
	cmd, _, _ := commandTree().Find(args) // the command itself reports a mistake
	if cmd.Flag("yes") != nil && (cmd.Name() != "login" || joinCode.MatchString(line)) {
		args = append(args, "--yes")
	}
	env := &cli.Env{Dial: dialLoopback,
		Stdout: pc.outputFile(), Stderr: pc.outputFile(), Now: pc.c.now, Random: rand.Reader, UID: os.Getuid(),
		Getenv:     func(name string) string { return pc.env[name] },
		LookupHost: func(context.Context, string) ([]string, error) { return []string{"127.0.0.1"}, nil }}
	p := &process{pc: pc, name: cmd.CommandPath(), stdout: env.Stdout.Name(), stderr: env.Stderr.Name(), exited: make(chan int, 1)}
	go func() {
		defer env.Stdout.Close()
		defer env.Stderr.Close()
		p.exited <- run(env, append(args, "--no-input"))
	}()
	return p
}

func (p *process) output() outcome {
	return outcome{stdout: p.pc.c.read(p.stdout), stderr: p.pc.c.read(p.stderr)}
}

// printed waits until the command has printed a pattern, and returns the match, or "" if it exits first.
func (p *process) printed(pattern *regexp.Regexp) (found string) {
	p.pc.c.await(p.name+" hangs", func() error {
		hasExited := len(p.exited) > 0
		o := p.output()
		found = pattern.FindString(o.stdout + o.stderr)
		if found == "" && !hasExited {
			return errors.New(o.String())
		}
		return nil
	})
	return found
}

// accusation matches what no honest history may print.
var accusation = regexp.MustCompile(`forged|failed verification|FAILED`)

func (p *process) wait() outcome {
	c := p.pc.c
	var code int
	select {
	case code = <-p.exited:
	case <-time.After(2 * time.Minute):
		c.fail(p.name+" hangs", p.output())
	}
	o := p.output()
	o.code = code
	if word := accusation.FindString(o.String()); word != "" {
		c.fail(p.name+" says: "+word, o)
	}
	if strings.Contains(o.stderr, "ignoring ") && !c.isRestoring {
		c.fail(p.name+" distrusts what honest brokers list", o)
	}
	return o
}

// succeed waits for a command that must not fail.
func (p *process) succeed() outcome {
	o := p.wait()
	if o.code != 0 {
		p.pc.c.fail(p.name+" fails after waiting", o)
	}
	return o
}

// try runs a command, again and again while the brokers are electing a leader.
func (pc *computer) try(format string, args ...any) (o outcome) {
	pc.c.await("the brokers stay unavailable", func() error {
		o = pc.start(fmt.Sprintf(format, args...)).wait()
		if o.code == broker.Unavailable.ExitCode() {
			pc.learnOfNewBrokers(o)
			return o.err()
		}
		return nil
	})
	return o
}

// learnOfNewBrokers follows the hint for a computer that was not used while every broker was replaced or moved.
func (pc *computer) learnOfNewBrokers(refused outcome) {
	if pc != pc.c.bestInformed && strings.Contains(refused.stderr, "if the brokers have new keys") {
		pc.c.bestInformed.do("policy chain --out chain")
		pc.start("account join chain").wait()
	}
}

// do runs a routine command. It must succeed at once, or after at most three hints.
func (pc *computer) do(format string, args ...any) outcome {
	hints := 3
	return pc.persist(fmt.Sprintf(format, args...), &hints)
}

func (pc *computer) persist(line string, hints *int) outcome {
	for {
		o := pc.try("%s", line)
		if o.code == 0 {
			return o
		}
		pc.followHint(o, hints)
	}
}

var commandHint = regexp.MustCompile(`(?m)^  try: (?:[^\n]*: )?pim-ssh ([^;\n]*)`)

// followHint types the hint of a refusal as it is printed.
func (pc *computer) followHint(refused outcome, hints *int) {
	hint := commandHint.FindStringSubmatch(refused.stderr)
	if hint == nil || *hints == 0 {
		pc.c.fail("the hints do not lead to success", refused)
	}
	*hints--
	pc.c.reach("hint: " + strings.Fields(hint[1])[0])
	switch {
	case strings.HasPrefix(hint[1], "request "):
		request, id := pc.request(hint[1])
		pc.c.otherSteward(pc.owner).do("approve %s", id)
		request.succeed()
	case strings.HasPrefix(hint[1], "login"):
		pc.logIn(hint[1])
	default:
		pc.persist(hint[1], hints)
	}
}

var printedID = regexp.MustCompile(`(?m)^r-[a-z2-7]{26}$`)

// request starts a command that files a request and waits for the decision.
func (pc *computer) request(line string) (p *process, id string) {
	hints := 3
	pc.c.await("the request is not filed", func() error {
		p = pc.start(line)
		id = p.printed(printedID)
		if id != "" {
			return nil
		}
		refused := p.wait()
		if refused.code != broker.Unavailable.ExitCode() {
			pc.followHint(refused, &hints)
		}
		pc.learnOfNewBrokers(refused)
		return errors.New(refused.String())
	})
	return p, id
}

// logIn runs an SSO login. Other companies use the default ports, and any free one may be taken before the login starts.
func (pc *computer) logIn(line string) {
	pc.c.await("the SSO login fails", func() error {
		port, err := freePort()
		pc.c.must(err)
		return pc.try("%s --port %s", line, port).err()
	})
}

// decodeLines decodes the output of a command with --json.
func decodeLines[T any](c *company, o outcome) (all []T) {
	for line := range strings.Lines(o.stdout) {
		var one T
		c.must(json.Unmarshal([]byte(line), &one, json.MatchCaseInsensitiveNames(true)))
		all = append(all, one)
	}
	return all
}
