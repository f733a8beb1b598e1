//go:build lab

package lab

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// longestCommand is the length of the longest command that a user should have to paste.
const longestCommand = 199

// newDeployment is a bare lab in which users set up pim-ssh by typing commands.
type newDeployment struct {
	fullLab
	typed []string
}

// typedCommand is a command that runs on a terminal.
type typedCommand struct {
	*labtest.Session
	line     string
	answered int // the length of the output when the last question was answered
}

// start types a command as a user on desk ("dave$"), or as root on a machine ("b1#").
func (d *newDeployment) start(t *testing.T, prompt, line string) *typedCommand {
	t.Helper()
	// A command with several join codes is pasted in parts.
	if len(line) > longestCommand && strings.Count(line, " pim1.") < 2 {
		t.Errorf("this command has %d characters: %s", len(line), line)
	}
	d.typed = append(d.typed, line)
	where := []string{"as", strings.TrimSuffix(prompt, "$")}
	if machine, isRoot := strings.CutSuffix(prompt, "#"); isRoot {
		where = []string{"exec", machine}
	}
	c := &typedCommand{line: line, Session: d.BeginLab(t, append(where, "-t", "--", "env", "NO_COLOR=1", "bash", "-c", line)...)}
	t.Cleanup(func() { t.Logf("%s %s\n%s", prompt, line, c.Output()) })
	return c
}

const typedPassphrase = "four words without meaning"

// answers maps each question that a command may ask to what the user types.
var answers = map[*regexp.Regexp]string{
	regexp.MustCompile(`\[Y/n\] $`):                                 "",
	regexp.MustCompile(`\(yes/no/\[fingerprint\]\)\? $`):            "yes",
	regexp.MustCompile(`leaves it here\): $`):                       "",
	regexp.MustCompile(`\[y/N\] $`):                                 "y",
	regexp.MustCompile(`((?i:passphrase)[^\n]*|the same again): $`): typedPassphrase,
	regexp.MustCompile(`enter a reason.*: $`):                       "trying it out",
	regexp.MustCompile(`Enter PIN.*: $`):                            securityKeyPIN,
}

// answer answers the question that the command is asking, if there is one.
func (c *typedCommand) answer(t *testing.T) {
	t.Helper()
	output := c.Output()
	for question, answer := range answers {
		if question.MatchString(output[c.answered:]) && !c.Ended() {
			c.answered = len(output)
			c.Type(t, answer)
		}
	}
}

// answerUntil answers the command's questions until isComplete is true for its output, or the command exits. It returns
// the final result of isComplete.
func (c *typedCommand) answerUntil(t *testing.T, isComplete func(output string) bool) bool {
	t.Helper()
	wait.Poll(3*time.Minute, func() bool {
		c.answer(t)
		return c.Ended() || isComplete(c.Output())
	})
	return isComplete(c.Output())
}

// await answers the command's questions until its output matches pattern, and returns the matching text.
func (c *typedCommand) await(t *testing.T, pattern string) string {
	t.Helper()
	wanted := regexp.MustCompile(pattern)
	if !c.answerUntil(t, wanted.MatchString) {
		t.Fatalf("%s did not print %s", c.line, pattern)
	}
	return wanted.FindString(c.Output())
}

// next waits until the command suggests another one, on a line that starts with beginning, and returns that line.
func (c *typedCommand) next(t *testing.T, beginning string) string {
	t.Helper()
	return strings.TrimSpace(c.await(t, `(?m)^ *`+regexp.QuoteMeta(beginning)+`.*\n`))
}

// finish answers the command's questions until it exits, and stops the test unless it succeeds.
func (c *typedCommand) finish(t *testing.T) *typedCommand {
	t.Helper()
	c.answerUntil(t, func(string) bool { return false })
	c.Wait(t, time.Second).Want(t, 0)
	return c
}
