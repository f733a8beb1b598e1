//go:build browser

package browser

import (
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"pim-ssh/packaging/test/browser/browsertest"
)

func TestTourPrintedByTrialCommandWorksAsWritten(t *testing.T) {
	home := t.TempDir()
	temporary, err := os.MkdirTemp("", "a b") // t.TempDir is too long for one line of the tour
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(temporary) })
	inTerminal := func(line string) *webUI {
		cmd := exec.Command("script", "-qfec", "stty cols 80 rows 24; "+line, "/dev/null")
		cmd.Env = []string{"HOME=" + home, "TMPDIR=" + temporary, "PATH=/usr/bin:/bin", "NO_COLOR=1"}
		return &webUI{program: start(t, cmd)}
	}
	finish := func(p *webUI, keys string) {
		t.Helper()
		if keys != "" {
			_, err := io.WriteString(p.input, keys)
			must(t, err)
		}
		if err := p.cmd.Wait(); err != nil {
			t.Fatalf("%s: %v\n%s", p.cmd, err, p.output())
		}
	}
	const ctrlC = "\x03"

	trial := inTerminal("exec " + programs + "/pim-brokerd dev")
	trial.find(`to stop the trial.*\n`)
	tour := trial.output()
	if strings.Count(tour, "\n") >= 24 || regexp.MustCompile(`[^\r\n]{81}`).MatchString(tour) {
		t.Fatalf("the tour does not fit 80x24:\n%s", tour)
	}
	commands := regexp.MustCompile(`(?m)^ {5}[^\r]+`).FindAllString(tour, -1)
	paste := func(command string) *webUI { return inTerminal(commands[0] + " && exec " + command) }

	web := paste(commands[1])
	tab := browsertest.Start(t).Tab(t, browsertest.Desktop)
	tab.Open(web.find(`http://\S+\s`))
	tab.WaitText("alice wants full root on db1")
	tab.WaitText("simulated hosts")
	tab.Click("[value=approve]")
	web.confirm()
	tab.Wait(`document.querySelector("#done")`)
	finish(web, ctrlC)

	results := []string{"active", "confirmed by every host", "verified", "verified", "1 of bob", "revision 2"}
	if len(commands[2:]) != len(results) {
		t.Fatalf("the tour has these commands: %q", commands)
	}
	faults := regexp.MustCompile(`warning|incomplete|not confirmed`)
	for i, command := range commands[2:] {
		step := paste(command)
		if strings.Contains(command, "policy edit") {
			step.confirm()
		}
		finish(step, "")
		shown := strings.Join(strings.Fields(step.output()), " ")
		if !strings.Contains(shown, results[i]) || faults.MatchString(shown) {
			t.Errorf("%s: want %q and no fault, got:\n%s", command, results[i], step.output())
		}
	}

	if trial.output() != tour {
		t.Errorf("the trial printed more after the tour:\n%s", trial.output())
	}
	finish(trial, ctrlC)
	for _, dir := range []string{home, temporary} {
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("the trial left files in %s: %v %v", dir, left, err)
		}
	}
}
