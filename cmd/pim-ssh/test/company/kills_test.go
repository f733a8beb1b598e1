//go:build root && slow

package company

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"syscall"
	"time"

	"pim-ssh/cmd/pim-ssh/commands"
	"pim-ssh/cmd/pim-ssh/test/clitest"
)

// If COMPANY_COMMAND_CLOCK is set, this binary acts as pim-ssh. The variable names a symbolic link whose target is the
// offset of the simulated clock.
func init() {
	clock := os.Getenv("COMPANY_COMMAND_CLOCK")
	if clock == "" {
		return
	}
	env := clitest.LoopbackEnv()
	env.LookupHost = resolveAnyHost
	env.Now = func() time.Time {
		target, _ := os.Readlink(clock)
		passed, err := time.ParseDuration(target)
		if err != nil {
			panic(err)
		}
		return time.Now().Add(passed).Round(0)
	}
	os.Exit(commands.Run(env, os.Args[1:]))
}

func resolveAnyHost(context.Context, string) ([]string, error) { return []string{"127.0.0.1"}, nil }

func (c *company) setCommandClock() {
	c.must(os.Symlink(c.passed.String(), c.dir+"/clock.new"))
	c.must(os.Rename(c.dir+"/clock.new", c.dir+"/clock"))
}

// spawn runs the command as a child process.
func (p *process) spawn() *os.Process {
	c := p.pc.c
	cmd := exec.CommandContext(c.t.Context(), "/proc/self/exe", p.args...)
	cmd.Dir = p.pc.checkout
	cmd.Env = []string{"COMPANY_COMMAND_CLOCK=" + c.dir + "/clock", "PATH=" + os.Getenv("PATH"), "GOMAXPROCS=1", "GOGC=400"}
	for name, value := range p.pc.Env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.Stdout = p.stdout
	cmd.Stderr = p.stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // a new session has no controlling terminal
	c.must(cmd.Start())
	go func() {
		_ = cmd.Wait()
		p.exit(cmd.ProcessState.ExitCode())
	}()
	return cmd.Process
}

// meanWritesBeforeKill is roughly how many write system calls a command makes. Counting writes instead of time puts the
// kills between a command's effects, however fast the machine is.
const meanWritesBeforeKill = 25

var (
	writeCount      = regexp.MustCompile(`syscw: (\d+)`)
	waitsForSomeone = regexp.MustCompile(`an approver runs|invited you`)
)

// runAndKill starts the command and sends it SIGKILL after a random number of writes, or as soon as it waits for another
// user. It returns false if the command finished first.
func (p *process) runAndKill() (wasKilled bool) {
	c := p.pc.c
	limit := 1 + int(c.kills.ExpFloat64()*meanWritesBeforeKill)
	child := p.spawn()
	poll := time.NewTicker(500 * time.Microsecond)
	defer poll.Stop()
	end := time.Now().Add(commandTimeout)
	for len(p.exited) == 0 && writesOf(child) < limit && !waitsForSomeone.MatchString(c.read(p.stderr.Name())) {
		if now := <-poll.C; now.After(end) {
			c.fail(p.name+" hangs", p.output())
		}
	}
	_ = child.Kill() // the command may already have exited
	if code := p.wait().code; code >= 0 {
		p.exited <- code
		return false
	}
	c.trace("# SIGKILL after about %d writes", limit)
	c.markReached("a command is killed")
	c.markReached("killed: " + p.name)
	return true
}

func writesOf(child *os.Process) (count int) {
	counters, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", child.Pid)) // the command may already have exited
	if found := writeCount.FindSubmatch(counters); found != nil {
		count, _ = strconv.Atoi(string(found[1]))
	}
	return count
}

// alreadyDone maps a command to the error that it may give when it is repeated and the first attempt had already done the
// work. Such an error counts as success, and the step's own checks verify the result.
var alreadyDone = map[string]*regexp.Regexp{
	"pim-ssh approve":         regexp.MustCompile(`was already approved`),
	"pim-ssh revoke":          regexp.MustCompile(`was already revoked`),
	"pim-ssh cancel":          regexp.MustCompile(`was already`),
	"pim-ssh host remove":     regexp.MustCompile(`was removed`),
	"pim-ssh cluster remove":  regexp.MustCompile(`is not a member|was removed at`),
	"pim-ssh user remove":     regexp.MustCompile(`has no user`),
	"pim-ssh policy approve":  regexp.MustCompile(`no revision is waiting for signatures|has all its signatures`),
	"pim-ssh policy decline":  regexp.MustCompile(`no revision is waiting for signatures`),
	"pim-ssh cluster restore": regexp.MustCompile(`already exists`),
	"pim-ssh cluster backup":  regexp.MustCompile(`/backup\d+ already exists`),
}

// withEarlierRun adds the messages of an interrupted attempt to the outcome of its retry. If the retry only says that the
// work was already done, the exit code becomes 0.
func (o outcome) withEarlierRun(interrupted outcome) outcome {
	o.earlier = interrupted.messages() + o.earlier
	if done := alreadyDone[o.command]; done != nil && done.MatchString(o.stderr) {
		o.code = 0
	}
	return o
}
