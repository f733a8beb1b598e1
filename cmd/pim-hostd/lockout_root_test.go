//go:build root

package main

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
	"pim-ssh/broker/statement"
)

// onTerminal calls command with a terminal as standard input and output. The answer has already been typed on it.
func (h *testHost) onTerminal(answer string, command func() error) error {
	near, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	h.must(err)
	defer near.Close()
	h.must(unix.IoctlSetPointerInt(int(near.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(near.Fd()), unix.TIOCGPTN)
	h.must(err)
	far, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	h.must(err)
	defer far.Close()
	fmt.Fprintln(near, answer)
	for _, fd := range []int{unix.Stdin, unix.Stdout} {
		saved, err := unix.Dup(fd)
		h.must(err)
		h.must(unix.Dup2(int(far.Fd()), fd))
		defer func() { h.must(unix.Dup2(saved, fd)) }()
	}
	return command()
}

// stderrOf returns what a function prints on standard error.
func (h *testHost) stderrOf(run func()) string {
	file, err := os.Create("/run/stderr")
	h.must(err)
	defer file.Close()
	saved := os.Stderr
	os.Stderr = file
	defer func() { os.Stderr = saved }()
	run()
	printed, err := os.ReadFile(file.Name())
	h.must(err)
	return string(printed)
}

func TestFirstEnforcementNeedsConfirmationIfNoRoleSelectsTheHost(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	h.revise(func(doc *policy.Document) { doc.Roles = nil })
	h.must(h.enrol(h.token("db1", nil)))
	flags := new(flag.FlagSet)
	action := enforceCommand.Setup(flags)
	run := func() error { return action(t.Context(), nil) }
	h.want(h.onTerminal("", run), "cancelled")
	h.want(h.onTerminal("y", run), noSystemd)
	var err error
	if printed := h.stderrOf(func() { err = run() }); !strings.Contains(printed, "no role selects") {
		t.Errorf("a script is not told why: %q", printed)
	}
	h.want(err, "could lock everyone out")
	h.must(flags.Set("yes", "true"))
	h.want(run(), noSystemd)
	h.must(flags.Set("yes", "false"))

	// The package's upgrade and the agent run enforce on a host that already enforces.
	h.setEnforcing(true)
	h.want(run(), "sshd is not installed")
	h.setEnforcing(false)
	t.Setenv(unattendedVariable, "1")
	h.want(run(), "")
}

func TestJoinInAScriptDoesNotEnforceIfNoRoleSelectsTheHost(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	h.revise(func(doc *policy.Document) { doc.Roles = nil })
	h.enrolWithNewJoinCode()
	h.want(confirmEnrolment(t.Context(), h.agentDir(), true), "could lock everyone out")
	h.want(confirmEnrolment(t.Context(), h.agentDir(), false), "")
}

func TestJoinInAScriptOnlyWarnsIfTheAddressIsWrongOrThePoolHasNoRoles(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	wantWarning := func(says string) {
		t.Helper()
		printed := h.stderrOf(func() { h.want(confirmEnrolment(t.Context(), h.agentDir(), true), "") })
		if !strings.Contains(printed, says) {
			t.Errorf("no warning %q: %q", says, printed)
		}
	}
	h.enrolWithNewJoinCode()
	wantWarning("this machine is called vm1")
	h.must(os.RemoveAll(agentDirPath))
	h.revise(func(doc *policy.Document) { doc.Roles = nil })
	h.must(h.enrol(h.ByInstance(h.Cloud, "1")))
	wantWarning("no role selects")
}

func TestReplacingAnEnrolmentAsksForConfirmationBeforeChangingTheHost(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	h.enrolWithNewJoinCode()
	line := h.addPoolJoinCode()
	h.revise(func(doc *policy.Document) {
		doc.V = policy.Version
		doc.Breakglass = h.Custodians(3600)
	})
	line.Pin = h.Chain.Ref().Hash
	h.revise(func(doc *policy.Document) { doc.Roles = nil })
	line.Address = h.startBroker().Address()
	h.setEnforcing(true)
	h.tool("systemctl", `test "$1" != restart`) // no agent runs in this test
	replace := func(answer, says string, name statement.HostName, address string) {
		t.Helper()
		h.want(h.onTerminal(answer, func() error {
			_, err := joinHere(t.Context(), line, statement.Ed25519, false, true, false)
			return err
		}), says)
		held, _ := h.agentDir().LoadEnrolment()
		if config, _ := readConfig(configFile); held.Host.Name != name || config.Broker != address {
			t.Fatalf("after %q, the host is %s and its broker is %q", says, held.Host.Name, config.Broker)
		}
	}
	h.write(configFile, "pool: {name: app, chain: /c, key: /k, address: 127.0.0.7}\n")
	replace("y", "does not match this join code", "db1", "")
	h.write(configFile, "pool: {name: app, chain: "+poolChainFile+", key: "+poolKeyFile+", address: 127.0.0.7}\n")
	replace("n", "cancelled", "db1", "")
	replace("y", "restart pim-hostd.service", "app-vm1", line.Address)
}

func TestFirstEnforcementSuggestsARootPasswordIfThereAreNoCustodians(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	h.write("/etc/shadow", "root:!:20000::::::\n")
	var printed strings.Builder
	hostPlan{host: "db1", doc: &policy.Document{}}.printFirstEnforce(t.Context(), &printed, &printed, hostUse{})
	if !strings.Contains(printed.String(), "try: passwd root") {
		t.Error(&printed)
	}
}

func TestBriefJoinOutputOmitsDetailsThatNeedNoAction(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	h.tool("crontab", "")
	f := hostPlan{host: "db1", doc: &policy.Document{}}
	f.plan.GrantOnly = []statement.Account{"deploy"}
	f.plan.People = []statement.Account{"alice"}
	use := hostUse{sudo: map[sudoCommand]int{{"alice", "root", "/bin/nightly", false}: 30, {"alice", "root", "/bin/once", false}: 1}}
	defer func() { isBrief = false }()
	for _, isBrief = range []bool{false, true} {
		var printed strings.Builder
		f.printFirstEnforce(t.Context(), &printed, &printed, use)
		for text, isNeeded := range map[string]bool{"changed: ": false, "crontab refuses": false, "/bin/once": false,
			"/bin/nightly": true, "if you are locked out": true} {
			if want := isNeeded || !isBrief; strings.Contains(printed.String(), text) != want {
				t.Errorf("brief: %t; want %q: %t\n%s", isBrief, text, want, &printed)
			}
		}
	}
}

func TestReplacingAnEnrolmentFallsBackToTheBrokerOnTheSameMachine(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	h.enrolWithNewJoinCode()
	h.startBroker()
	_, err := joinHere(t.Context(), h.newJoinCode(invite.Host), statement.Ed25519, false, true, false)
	if !strings.Contains(h.output(), "using the broker on this machine") {
		t.Error(err)
	}
}
