//go:build lab

package lab

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// longestCommand is the most that anybody has to paste.
const longestCommand = 199

// TestFirstLoginTakesFiveCommandsAndASecondUserFourMore starts from bare machines. It types the first command of each
// task, and after that only what a command printed.
func TestFirstLoginTakesFiveCommandsAndASecondUserFourMore(t *testing.T) {
	parallel(t)
	debs := packages(t)
	d := firstLogin(t, labtest.Up(t, "--bare", "--brokers", "1", "--hosts", "1"), debs)
	if len(d.typed) != 5 {
		t.Errorf("the first login took %d commands: %q", len(d.typed), d.typed)
	}
	d.addSecondUser(t)
	if len(d.typed) != 9 {
		t.Errorf("both users took %d commands: %q", len(d.typed), d.typed)
	}

	// Somebody finds the used lines in a shell history.
	for _, stolen := range d.typed {
		if strings.HasPrefix(stolen, "pim-ssh ") && strings.Contains(stolen, " pim1.") {
			if got := d.As(t, "mallory", "sh", "-c", stolen+" --yes"); got.Code == 0 || !strings.Contains(got.Err, "already") {
				t.Errorf("%s again: exit code %d\n%s%s", stolen, got.Code, got.Out, got.Err)
			}
		}
	}
	d.wantNoAccess(t, "mallory", "db1", "root")
	wait.Within(t, "db1 to end the grant that nobody approved", time.Minute, func() bool {
		return d.ssh(t, "dave", "root@db1", "true").Code == 255
	})

	// The recovery key alone opens the host while the broker is dead.
	d.Kill(t, "b1")
	recovery := d.start(t, "dave$", "pim-ssh breakglass open db1 --key ~/.config/pim-ssh/recovery-key")
	recovery.await(t, `breakglass@db1:\S+\$`)
	recovery.Type(t, "exec sudo -i")
	recovery.wantRoot(t)
}

// newDeployment is a bare lab on which people type commands.
type newDeployment struct {
	fullLab
	typed []string
}

// firstLogin installs our packages on a bare lab, and types the five commands that take dave to root on db1. Only b1 is
// set up as a broker.
func firstLogin(t *testing.T, l *labtest.Lab, debs map[string]string) *newDeployment {
	t.Helper()
	d := &newDeployment{fullLab: fullLab{l}}
	d.installPackages(t, debs)

	command := d.start(t, "b1#", "pim-brokerd setup --address b1:7443").finish(t).next(t, "pim-ssh init ")
	command = d.start(t, "dave$", command).finish(t).next(t, "pim-ssh host add ")
	command = d.start(t, "dave$", strings.Replace(command, "NAME", "db1", 1)).finish(t).next(t, "sudo pim-hostd join ")
	command = d.start(t, "db1#", command).finish(t).next(t, "ssh ")
	d.AwaitSSHD(t, "db1")
	d.start(t, "dave$", command).wantRoot(t)
	return d
}

// addSecondUser types the four commands that take bob, who has no key yet, to root on db1 with dave's approval.
func (d *newDeployment) addSecondUser(t *testing.T) {
	t.Helper()
	d.As(t, "bob", "sh", "-ec", "ssh-add -D; rm ~/.ssh/id_*").Want(t, 0)

	adding := d.start(t, "dave$", "pim-ssh user add bob")
	login := d.start(t, "bob$", adding.next(t, "pim-ssh login "))
	login.await(t, "waiting for dave")
	adding.finish(t)
	ssh := d.start(t, "bob$", login.finish(t).next(t, "ssh "))
	d.start(t, "dave$", ssh.next(t, "pim-ssh approve ")).finish(t)
	ssh.wantRoot(t)
	d.unlockNewKey(t, "bob")
}

// unlockNewKey makes the key that pim-ssh login has created work without a terminal.
func (s fullLab) unlockNewKey(t *testing.T, user string) {
	t.Helper()
	s.As(t, user, "sh", "-ec", "ssh-keygen -p -P '"+typedPassphrase+"' -N '' -f ~/.ssh/id_ed25519; ssh-add").Want(t, 0)
}

// installPackages gives each machine the packages for its kind.
func (d *newDeployment) installPackages(t *testing.T, debs map[string]string) {
	t.Helper()
	order, err := os.ReadFile(filepath.Join("/run/pim-lab", d.Name(), "order"))
	if err != nil {
		t.Fatal(err)
	}
	for machine := range strings.FieldsSeq(string(order)) {
		names := []string{"pim-ssh-host", "pim-ssh"}
		if machine == "desk" {
			names = []string{"pim-ssh"}
		} else if strings.HasPrefix(machine, "b") {
			names = []string{"pim-ssh-broker"}
		}
		install := []string{"apt-get", "install", "--yes"}
		for _, name := range names {
			path := "/root/" + filepath.Base(debs[name])
			d.Put(t, machine, path, 0o644, read(t, debs[name]))
			install = append(install, path)
		}
		d.Exec(t, machine, install...).Want(t, 0)
	}
}

// typedCommand is a command that runs on a terminal.
type typedCommand struct {
	*labtest.Session
	line     string
	answered int // the length of the output at the last answer
}

// start types a command as a user on desk ("dave$"), or as root on a machine ("b1#").
func (d *newDeployment) start(t *testing.T, prompt, line string) *typedCommand {
	t.Helper()
	if len(line) > longestCommand && strings.Count(line, " pim1.") < 2 { // several lines are pasted one by one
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

// answers are what a user types when the output ends with a question.
var answers = map[*regexp.Regexp]string{
	regexp.MustCompile(`\[Y/n\] $`):                                 "",
	regexp.MustCompile(`\(yes/no/\[fingerprint\]\)\? $`):            "yes",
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

// answerUntil answers the command's questions until its output is complete or it ends.
func (c *typedCommand) answerUntil(t *testing.T, isComplete func(output string) bool) bool {
	t.Helper()
	wait.Poll(3*time.Minute, func() bool {
		c.answer(t)
		return c.Ended() || isComplete(c.Output())
	})
	return isComplete(c.Output())
}

// await answers the command's questions until it prints something that matches, and returns that.
func (c *typedCommand) await(t *testing.T, pattern string) string {
	t.Helper()
	wanted := regexp.MustCompile(pattern)
	if !c.answerUntil(t, wanted.MatchString) {
		t.Fatalf("%s did not print %s", c.line, pattern)
	}
	return wanted.FindString(c.Output())
}

// next returns the command with this beginning that was printed on a line of its own.
func (c *typedCommand) next(t *testing.T, beginning string) string {
	t.Helper()
	return strings.TrimSpace(c.await(t, `(?m)^ *`+regexp.QuoteMeta(beginning)+`.*\n`))
}

// finish answers the command's questions until it ends, and wants it to succeed.
func (c *typedCommand) finish(t *testing.T) *typedCommand {
	t.Helper()
	c.answerUntil(t, func(string) bool { return false })
	c.Wait(t, time.Second).Want(t, 0)
	return c
}

// wantRoot checks that ssh opens a root shell on db1, and leaves it.
func (c *typedCommand) wantRoot(t *testing.T) {
	t.Helper()
	c.await(t, `root@db1:\S+#`)
	c.Type(t, `echo "I am $(id -u) on $(hostname)"; exit`)
	c.await(t, "I am 0 on db1")
	c.finish(t)
}
