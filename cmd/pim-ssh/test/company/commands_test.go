//go:build root && slow

package company

import (
	"crypto/rand"
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement/signtest"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/commands"
	"pim-ssh/cmd/pim-ssh/test/clitest"
	"pim-ssh/packaging/test/ports"
	"pim-ssh/packaging/test/wait"
)

// computer is the machine on which one user runs pim-ssh.
type computer struct {
	*clitest.User
	c     *company
	owner string
	keys  string // the user's public keys, as a YAML list

	commands int    // the number of commands started so far
	checkout string // the working directory, if it is not the shared one
}

// newComputer gives a user a new computer, with a new plain key and security key. It replaces any earlier one.
func (c *company) newComputer(owner string) *computer {
	pc := &computer{User: clitest.NewUser(c.t, c.newDir(owner)), c: c, owner: owner}
	pc.Now = c.now
	securityKey := signtest.SecurityEd25519(pc.Dir)
	plainKey := brokertest.Key(c.t)
	public := func(key ssh.Signer) string {
		return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key.PublicKey())))
	}
	pc.keys = fmt.Sprintf("[%q, %q]", public(plainKey), public(securityKey))
	pc.Env["SSH_AUTH_SOCK"] = signtest.Agent(c.t, plainKey, racingKey{securityKey, &c.race})
	c.must(os.Mkdir(pc.Env["HOME"]+"/.ssh", 0o700))
	c.write(pc.Env["HOME"]+"/.ssh/id_ed25519_sk_pin.pub", public(securityKey))
	c.computers[owner] = pc
	return pc
}

func (c *company) as(name string) *computer { return c.computers[name] }

// outcome is the output and exit code of a command.
type outcome struct {
	stdout, stderr string
	code           int
	command        string
	earlier        string // the stderr of earlier attempts that were killed or failed
}

func (o outcome) messages() string { return o.earlier + o.stderr }

func (o outcome) String() string { return fmt.Sprintf("exit %d\n%s%s", o.code, o.stdout, o.messages()) }

const (
	exitTimedOut   = 5
	exitIncomplete = 8
)

// isDone reports whether a command did its work. Hosts and brokers are often down, so the end of a grant may be
// unconfirmed, and an audit's answer incomplete.
func (o outcome) isDone() bool {
	return o.code == 0 || o.code == exitIncomplete || (o.code == exitTimedOut && o.command == "pim-ssh cancel")
}

func (o outcome) err() error {
	if o.code == 0 {
		return nil
	}
	return errors.New(o.String())
}

// process is a pim-ssh command that is running, or about to run.
type process struct {
	pc             *computer
	name           string
	args           []string
	stdout, stderr *os.File
	exited         chan int
	killed         *process // the killed attempt that this process repeats, if any
}

const commandTimeout = 2 * time.Minute

var (
	quotedOrPlain = regexp.MustCompile(`"([^"]*)"|'([^']*)'|(\S+)`)
	commandTree   = sync.OnceValue(func() *cobra.Command { return commands.Tree(clitest.LoopbackEnv()) })
	joinCode      = regexp.MustCompile(`pim1\.[^\s"]+`)
)

// start starts a pim-ssh command. If the current step kills its commands, start first runs the command and kills it, and
// then starts it again.
func (pc *computer) start(line string) *process {
	c := pc.c
	p := pc.newProcess(line)
	switch {
	case c.paired != nil:
		c.paired.commands++
		p.spawn()
	case c.kills == nil:
		p.runInThisProcess()
	case p.runAndKill():
		repeated := pc.newProcess(line)
		repeated.killed = p
		repeated.spawn()
		return repeated
	}
	return p
}

// newProcess prepares a command. It adds --no-input, and --yes for commands that would ask for confirmation.
func (pc *computer) newProcess(line string) *process {
	pc.c.trace("%s$ pim-ssh %s", pc.owner, joinCode.ReplaceAllString(line, "CODE"))
	pc.commands++
	var args []string
	for _, word := range quotedOrPlain.FindAllStringSubmatch(line, -1) {
		args = append(args, word[1]+word[2]+word[3])
	}
	cmd, _, _ := commandTree().Find(args) // an unknown command fails later, when it runs
	flags := []string{"--no-input"}
	if cmd.Flag("yes") != nil && (cmd.Name() != "login" || joinCode.MatchString(line)) {
		flags = []string{"--yes", "--no-input"}
	}
	end := slices.Index(append(slices.Clone(args), "--"), "--") // pim-ssh run passes on what follows --
	return &process{pc: pc, name: cmd.CommandPath(), args: slices.Insert(args, end, flags...), stdout: pc.OutputFile(),
		stderr: pc.OutputFile(), exited: make(chan int, 1)}
}

// runInThisProcess runs the command in a goroutine, which is cheaper than spawn.
func (p *process) runInThisProcess() {
	env := &cli.Env{Dial: clitest.DialLoopback, LookupHost: resolveAnyHost, Stdout: p.stdout, Stderr: p.stderr, Now: p.pc.c.now,
		Random: rand.Reader, UID: os.Getuid(), Getenv: func(name string) string { return p.pc.Env[name] }}
	go func() { p.exit(commands.Run(env, p.args)) }()
}

func (p *process) exit(code int) {
	p.stdout.Close()
	p.stderr.Close()
	p.exited <- code
}

func (p *process) output() outcome {
	return outcome{command: p.name, stdout: p.pc.c.read(p.stdout.Name()), stderr: p.pc.c.read(p.stderr.Name())}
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

// alarmingWords matches words that no command may print, since nobody in the company tampers with anything.
var alarmingWords = regexp.MustCompile(`forged|failed verification|FAILED|damaged|panic: `)

func (p *process) wait() outcome {
	c := p.pc.c
	var code int
	var hasExited bool
	c.unlocked(func() {
		select {
		case code, hasExited = <-p.exited:
		case <-time.After(commandTimeout):
		}
	})
	if !hasExited {
		c.fail(p.name+" hangs", p.output())
	}
	o := p.output()
	o.code = code
	if word := alarmingWords.FindString(o.String()); word != "" {
		c.fail(p.name+" says: "+word, o)
	}
	if strings.Contains(o.stderr, "ignoring ") && !c.isRestoring {
		c.fail(p.name+" ignores data from honest brokers", o)
	}
	if p.killed != nil {
		return o.withEarlierRun(p.killed.output())
	}
	return o
}

// succeed waits for the command, and fails the test unless it exits with 0.
func (p *process) succeed() outcome {
	o := p.wait()
	if o.code != 0 {
		p.pc.c.fail(p.name+" fails after waiting", o)
	}
	return o
}

// try runs a command and returns its outcome. It retries while the brokers are unavailable, as during a leader election.
func (pc *computer) try(format string, args ...any) (o outcome) {
	pc.c.await("the brokers stay unavailable", func() error {
		previous := o
		o = pc.start(fmt.Sprintf(format, args...)).wait()
		if previous.code != 0 {
			o = o.withEarlierRun(previous)
		}
		if o.code == broker.Unavailable.ExitCode() {
			pc.learnOfNewBrokers(o)
			return o.err()
		}
		return nil
	})
	return o
}

// learnOfNewBrokers gives a computer the newest signed policy file if the error suggests it. That happens when every
// broker was replaced or moved since the computer was last used.
func (pc *computer) learnOfNewBrokers(refused outcome) {
	if pc != pc.c.bestInformed && strings.Contains(refused.stderr, "if the brokers have new keys") {
		pc.c.bestInformed.do("policy chain --out chain")
		pc.start("login --no-sso chain").wait()
	}
}

// do runs a command that must succeed. If it is refused, do follows the error's hint and retries, up to three times.
func (pc *computer) do(format string, args ...any) outcome {
	hints := 3
	return pc.retryWithHints(fmt.Sprintf(format, args...), &hints)
}

func (pc *computer) retryWithHints(line string, hints *int) outcome {
	for {
		o := pc.try("%s", line)
		if o.isDone() {
			return o
		}
		if pc.c.isCausedByOtherStep(o) && *hints > 0 {
			*hints--
			pc.c.yieldAfter(o)
			continue
		}
		pc.followHint(o, hints)
	}
}

// operate runs a command as the operator, like do. If a concurrent step replaces the operator, the new one repeats it.
func (c *company) operate(format string, args ...any) outcome {
	if c.otherKind() == "handover" {
		o := c.as(c.operator).try(format, args...)
		if o.code == 0 {
			return o
		}
		if o.code != broker.Denied.ExitCode() {
			c.fail("a former operator is not refused cleanly", o)
		}
		c.yieldAfter(o)
	}
	return c.as(c.operator).do(format, args...)
}

// inspect connects to the brokers as this computer's user, and calls look with the connection.
func (pc *computer) inspect(look func(*cli.Connection)) {
	pc.c.await("the brokers stay unavailable", func() error {
		connection, err := pc.CommandEnv().Connect(pc.T.Context())
		if err != nil {
			pc.try("status") // if the brokers have changed, this updates the computer's policy
			return err
		}
		defer connection.Close()
		look(connection)
		return nil
	})
}

var commandHint = regexp.MustCompile(`(?m)^  try: (?:[^\n]*: )?pim-ssh ([^;\n]*)`)

// followHint runs the command in an error's "try:" line, and decrements hints. The test fails if the error has no such
// line or hints is 0.
func (pc *computer) followHint(refused outcome, hints *int) {
	hint := commandHint.FindStringSubmatch(refused.stderr)
	if hint == nil || *hints == 0 {
		pc.c.fail("the hints do not lead to success", refused)
	}
	*hints--
	pc.c.trace("# %s", strings.TrimSpace(hint[0]))
	pc.c.markReached("hint: " + strings.Fields(hint[1])[0])
	switch {
	case strings.HasPrefix(hint[1], "request "):
		pc.getRole(hint[1])
	case strings.HasPrefix(hint[1], "login"):
		pc.logIn(hint[1])
	case strings.HasPrefix(hint[1], "policy decline"):
		pc.retryWithHints(hint[1], hints)
		// Within the same second, the next proposal would be identical to the declined one. Wait, as a user would.
		declined := pc.c.now().Unix()
		wait.For(pc.T, "the next second", func() bool { return pc.c.now().Unix() > declined })
	default:
		pc.retryWithHints(strings.TrimSuffix(hint[1], ", then run this command again"), hints)
	}
}

func (pc *computer) getRole(line string) {
	request, id := pc.request(line)
	pc.c.approve(pc.c.otherSteward(pc.owner), request, id, strings.Fields(line)[1])
}

var printedID = regexp.MustCompile(`(?m)^r-[a-z2-7]{26}$`)

// request starts a command that files a request, and returns once it has printed the ID. The command keeps running until
// the request is decided.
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

// logIn runs an SSO login on its own port, because other simulations may use the default ones. It retries until the
// login succeeds.
func (pc *computer) logIn(line string) {
	port, err := ports.Reserve()
	pc.c.must(err)
	pc.c.await("the SSO login fails", func() error { return pc.try("%s --port %s", line, port).err() })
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
