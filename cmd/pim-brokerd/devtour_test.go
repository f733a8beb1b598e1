package main

import (
	"bufio"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// newcomer is someone who starts the trial and pastes commands into a shell.
type newcomer struct {
	t    *testing.T
	dir  string   // of the trial
	home string   // their real one
	tour []string // the commands that the trial printed
}

func startTrial(t *testing.T) *newcomer {
	t.Parallel()
	n := &newcomer{t: t, dir: filepath.Join(t.TempDir(), "my trial"), home: t.TempDir()}
	dev := brokerd(t.Context(), "dev", "--dir", n.dir)
	printed := n.start(dev, &dev.Stderr)
	for printed.Scan() && !strings.Contains(printed.Text(), "Ctrl-C") {
		if command, is := strings.CutPrefix(printed.Text(), "     "); is {
			n.tour = append(n.tour, command)
		}
	}
	go func() { // the broker's log, until it exits
		for printed.Scan() {
		}
	}()
	return n
}

// start starts a program that runs until the test ends, and returns the lines of one of its outputs.
func (n *newcomer) start(cmd *exec.Cmd, output *io.Writer) *bufio.Scanner {
	read, write, err := os.Pipe()
	if err != nil {
		n.t.Fatal(err)
	}
	defer write.Close()
	*output = write
	if err := cmd.Start(); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() {
		_ = cmd.Wait() // it was killed when the test's context ended
		read.Close()
	})
	return bufio.NewScanner(read)
}

func (n *newcomer) shell(command string) *exec.Cmd {
	cmd := exec.CommandContext(n.t.Context(), "sh", "-c", "exec "+command)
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
		n.t.Fatalf("%s: %v\n%s%s", command, err, out, &stderr)
	}
	return string(out)
}

// browse runs pim-ssh web, and returns the page at the URL that it prints.
func (n *newcomer) browse(command string) string {
	web := n.shell(command)
	printed := n.start(web, &web.Stdout)
	printed.Scan()
	jar, _ := cookiejar.New(nil) // fails only with options
	response, err := (&http.Client{Jar: jar}).Get(printed.Text())
	if err != nil {
		n.t.Fatal(err)
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		n.t.Fatalf("%s: %s, %v", command, response.Status, err)
	}
	return string(page)
}

func TestTheTrialsCommandsWorkAsPrinted(t *testing.T) {
	n := startTrial(t)
	steps := []struct{ command, shows string }{
		{"request", "r-"}, {"inbox", "first try"}, {"approve ID", "r-"}, {"status", "active"},
		{"alice pim-ssh explain", "2 of bob"}, {"mallory pim-ssh explain", "not eligible"},
		{"audit list", "GrantOpened"}, {"audit verify", "verified"}, {"policy.yaml", "db-admin:"}, {"web", "frank"},
	}
	if len(n.tour) != len(steps) {
		t.Fatalf("the trial printed these commands: %q", n.tour)
	}
	id := ""
	for i, command := range n.tour {
		run := n.run
		if steps[i].command == "web" {
			run = n.browse
		}
		// --yes stands for the answer that a terminal would ask for.
		out := run(strings.Replace(command, " approve ID", " approve "+id+" --yes", 1))
		for end := time.Now().Add(time.Minute); steps[i].command == "audit list" && time.Now().Before(end) &&
			!strings.Contains(out, steps[i].shows); {
			out = run(command) // the audit log is published in the background
		}
		if !strings.Contains(command, steps[i].command) || !strings.Contains(out, steps[i].shows) {
			t.Errorf("want %+v, got %s:\n%s", steps[i], command, out)
		}
		if i == 0 {
			id = strings.TrimSpace(out)
		}
	}
	if left, err := os.ReadDir(n.home); err != nil || len(left) > 0 {
		t.Errorf("the trial wrote to the real home directory: %v %v", left, err)
	}
}

func TestSetupInTheTrialLeavesTheRealSSHConfigAlone(t *testing.T) {
	n := startTrial(t)
	const own = "Host mine\n"
	if err := os.Mkdir(filepath.Join(n.home, ".ssh"), 0o700); err != nil {
		t.Fatal(err)
	}
	path := write(t, n.home, ".ssh/config", own)
	edited := strings.TrimSpace(n.run("'" + n.dir + "/as' alice pim-ssh account setup"))
	if config, err := os.ReadFile(edited); !strings.HasPrefix(edited, n.dir) || !strings.Contains(string(config), "Include") {
		t.Errorf("setup edited %s: %q, %v", edited, config, err)
	}
	if config, err := os.ReadFile(path); string(config) != own {
		t.Errorf("the real ssh config is now %q, %v", config, err)
	}
}

// The script of make try counts the packages that go build -v names, and passes on errors and the exit code.
func TestTheTrialsBuildShowsProgress(t *testing.T) {
	t.Parallel()
	build := func(script string) (string, error) {
		cmd := exec.Command("script", "-qec", `packaging/try.sh sh -c "$BUILD"`, "/dev/null")
		cmd.Dir, cmd.Env = "../..", append(os.Environ(), "TERM=xterm", "BUILD="+script)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	if out, err := build("echo pim-ssh/a; echo pim-ssh/b >&2"); err != nil ||
		!strings.Contains(out, "Compiling package 2 of at most ") || !strings.Contains(out, "Built in") {
		t.Errorf("%v\n%s", err, out)
	}
	if out, err := build("echo a.go:1: syntax error >&2; exit 1"); err == nil ||
		!strings.Contains(out, "a.go:1: syntax error") || strings.Contains(out, "Built in") {
		t.Errorf("%v\n%s", err, out)
	}
}
