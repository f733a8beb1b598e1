package main

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/policyfile"
	"pim-ssh/packaging/test/wait"
)

// newcomer is a new user who starts the trial (pim-brokerd dev --tour) and pastes commands into a shell. The tour
// itself is tested in packaging/test/browser.
type newcomer struct {
	t    *testing.T
	dir  string // the trial's directory
	home string // the user's real home directory
	tour string // what the trial printed
	stop func()
}

func startTrial(t *testing.T) *newcomer {
	t.Parallel()
	n := &newcomer{t: t, dir: filepath.Join(t.TempDir(), "my trial"), home: t.TempDir()}
	n.start()
	return n
}

func (n *newcomer) start() {
	dev := brokerd(n.t.Context(), "dev", "--tour", "--dir", n.dir)
	dev.Env = append(dev.Env, n.shell("").Env...)
	output, err := dev.StdoutPipe()
	if err != nil {
		n.t.Fatal(err)
	}
	dev.Stderr = dev.Stdout
	if err := dev.Start(); err != nil {
		n.t.Fatal(err)
	}
	n.stop = func() {
		_ = dev.Process.Signal(os.Interrupt) // it may have exited already
		_ = dev.Wait()
	}
	n.t.Cleanup(n.stop)
	n.tour = ""
	for lines := bufio.NewScanner(output); !strings.Contains(n.tour, "to stop the trial"); {
		if !lines.Scan() {
			n.t.Fatalf("the trial ended:\n%s", n.tour)
		}
		n.tour += lines.Text() + "\n"
	}
}

func (n *newcomer) shell(command string) *exec.Cmd {
	cmd := exec.CommandContext(n.t.Context(), "sh", "-c", "exec "+command)
	cmd.Dir = n.dir
	cmd.Env = []string{"HOME=" + n.home, "PATH=" + filepath.Dir(cli(n.t)) + ":" + os.Getenv("PATH")}
	return cmd
}

func (n *newcomer) run(command string) string {
	n.t.Helper()
	var stderr strings.Builder
	cmd := n.shell(command)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		n.t.Fatalf("%s failed: %v\n%s%s", command, err, out, &stderr)
	}
	return string(out)
}

func (n *newcomer) as(user, command string) string {
	n.t.Helper()
	return n.run("./as " + user + " pim-ssh " + command + " 2>&1")
}

// await repeats a command as frank until its output matches pattern.
func (n *newcomer) await(command, pattern string) {
	n.t.Helper()
	var out string
	matches := func() bool {
		out = n.as("frank", command)
		return regexp.MustCompile(pattern).MatchString(out)
	}
	if !wait.Poll(time.Minute, matches) {
		n.t.Fatalf("%s does not show %s:\n%s", command, pattern, out)
	}
}

const bothHostsReady = `(.* fresh +enforcing +simulated +ready\n){2}`

var shortRequestID = regexp.MustCompile(`\br-[a-z2-7]{7}\b`)

func TestDevModeAcceptsNewestPolicyVersion(t *testing.T) {
	n := startTrial(t)
	n.await("host list", bothHostsReady)
	n.as("dave", `policy edit --yes roles.root.description=Everything 'host_addresses={db1: ["127.0.0.1"]}' `+
		`'roles.once={hosts: any, accounts: [app], eligible: [alice], approvals: {count: 1, from: [bob]}, longest: 1h, commands_only: true}'`)
	source, err := os.ReadFile(filepath.Join(n.dir, "policy.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	doc, err := policyfile.Read("policy.yaml", source)
	if err != nil {
		t.Fatal(err)
	}
	const newestWithFields = 8 // version 9 adds no field
	if doc.MinVersion() != newestWithFields {
		t.Errorf("this test must set a field of policy version %d", newestWithFields)
	}
	n.await("host list", bothHostsReady)
}

func TestDevModeHostsConfirmGrantEndsAcrossRestarts(t *testing.T) {
	n := startTrial(t)
	first := n.tour
	n.stop()
	n.start()
	if n.tour != first {
		t.Errorf("the second run does not offer the request that still waits:\n%s%s", first, n.tour)
	}
	for user, end := range map[string]string{"alice": "cancel ", "dave": "revoke --why test "} {
		id := shortRequestID.FindString(n.tour)
		n.as("bob", "approve --yes "+id)
		if out := n.as(user, end+id); !strings.Contains(out, "confirmed by every host") {
			t.Errorf("%s:\n%s", end, out)
		}
		n.stop()
		n.start()
	}
	n.await("host list", bothHostsReady)
	n.as("frank", "audit grants --require-complete")
	if log := n.as("frank", "audit list"); strings.Count(log, "ended 0 sessions") != 2 {
		t.Errorf("want one report for each end:\n%s", log)
	}
}

func TestDevModeHostsReportGrantExpiry(t *testing.T) {
	n := startTrial(t)
	n.as("alice", "request web-deploy@web1 --for 5s --why test --no-wait")
	n.await("audit list", "ended 0 sessions")
	n.as("frank", "audit grants --require-complete")
	if alerts := n.as("dave", "-q alerts --json"); alerts != "" {
		t.Errorf("the simulation raised alerts:\n%s", alerts)
	}
}

func TestDevModeReportsFailedSampleRequest(t *testing.T) {
	n := startTrial(t)
	n.as("dave", "host remove db1 --why test --yes")
	n.stop()
	n.start()
	if !strings.Contains(n.tour, "The sample request failed") {
		t.Errorf("db1 is removed, and the tour is:\n%s", n.tour)
	}
}

func TestSettingUpSSHInDevModeLeavesTheUsersRealSSHConfigAlone(t *testing.T) {
	n := startTrial(t)
	const own = "Host mine\n"
	if err := os.Mkdir(filepath.Join(n.home, ".ssh"), 0o700); err != nil {
		t.Fatal(err)
	}
	path := write(t, n.home, ".ssh/config", own)
	edited := strings.TrimSpace(n.run("'" + n.dir + "/as' alice pim-ssh login --setup --no-sso"))
	if config, err := os.ReadFile(edited); !strings.HasPrefix(edited, n.dir) || !strings.Contains(string(config), "Include") {
		t.Errorf("setup edited %s: %q, %v", edited, config, err)
	}
	if config, err := os.ReadFile(path); string(config) != own {
		t.Errorf("the real ssh config is now %q, %v", config, err)
	}
}

func TestOnlyDevModeRunsOutsideLinux(t *testing.T) {
	for command, isRefused := range map[string]bool{
		"setup --address 127.0.0.1:7443 --no-start --dir /dev/null/b": true,
		"run --config /dev/null/broker.yaml":                          true,
		"dev --dir /dev/null/trial":                                   false,
	} {
		var failure error
		line := commandsOn("darwin")
		line.PrintError = func(err error) { failure = err }
		line.Main(t.Context(), strings.Fields(command), stdout, t.Output())
		if failure == nil || strings.Contains(failure.Error(), "requires Linux") != isRefused {
			t.Errorf("%s: %v", command, failure)
		}
	}
}
