//go:build lab

package lab

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// guideReader follows a guide in a lab, as a reader would. It types the commands, answers their questions, compares
// their output with the guide, copies files between users, and edits the policy.
type guideReader struct {
	fullLab
	test    *testing.T                  // the top-level test, so that a running command outlives its section
	values  map[string]string           // the current real value of each example id
	printed map[string]string           // the policy entry that each broker or custodian last printed
	edit    func(policy string) string  // the change that the reader makes in the editor
	after   map[string]func(*testing.T) // by command: a step that the guide describes in prose, to do after it
	waiting map[string]*typedCommand    // by prompt: the command that is still waiting for another user
	instead *strings.Replacer           // replaces the guide's names with those of the lab
	output  string                      // the output of the last command
	shell   *labtest.Session            // the open ssh session, in which commands of the account breakglass are typed
}

func newGuideReader(t *testing.T, l *labtest.Lab) *guideReader {
	r := &guideReader{fullLab: fullLab{l}, test: t, values: map[string]string{}, printed: map[string]string{},
		waiting: map[string]*typedCommand{}, after: map[string]func(*testing.T){}, instead: strings.NewReplacer()}
	r.Put(t, "desk", "/srv/editor", 0o755, []byte("#!/bin/sh\ncat /srv/edited >\"$1\"\n"))
	return r
}

// examples maps each example ID in the guides to a pattern that matches real IDs. If a guide shows an example ID in a
// command's output, the test reads the real ID from that output and uses it in later commands.
var examples = map[string]string{
	"r-7k2mq":         `r-[a-z2-7]{5,}`,
	"r-4xw6d":         `r-[a-z2-7]{5,}`,
	"k7m2-9qxt":       `[0-9a-z]{4}-[0-9a-z]{4}`,
	"a-47.1":          `a-[0-9]+\.[0-9]+`,
	"e-3@db1":         `e-[0-9]+@db1`,
	"age1…":           `age1[0-9a-z]+`,
	"9f3b27…":         `[0-9a-f]{64}`,
	deploymentExample: `[0-9a-f]{64}`,

	"pim1.broker.b1:7443.…": `pim1\.broker\.b1:7443\.[a-z2-7]{90}`,
	"pim1.broker.b2:7443.…": `pim1\.broker\.b2:7443\.[a-z2-7]{90}`,
	"pim1.broker.b3:7443.…": `pim1\.broker\.b3:7443\.[a-z2-7]{90}`,
	"pim1.host.b1:7443.…":   `pim1\.host\.b[0-9]:7443\.[a-z2-7]{90}`,
	"pim1.user.b1:7443.…":   `pim1\.user\.b[0-9]:7443\.[a-z2-7]{90}`,

	"pim1.broker.203.0.113.5:7443.…": `pim1\.broker\.203\.0\.113\.5:7443\.[a-z2-7]{90}`,
	"pim1.host.203.0.113.5:7443.…":   `pim1\.host\.203\.0\.113\.5:7443\.[a-z2-7]{90}`,
	"pim1.user.203.0.113.5:7443.…":   `pim1\.user\.203\.0\.113\.5:7443\.[a-z2-7]{90}`,
}

// deploymentExample is the example of a deployment's id. Unlike the other examples, its real value must never change.
const deploymentExample = "5c1e9a…"

// manyPrompts maps a prompt to the lab's prompts at which its commands are typed. mallory's account, which has not
// joined, plays the custodians' offline computer.
var manyPrompts = map[string][]string{
	"brokers#":   {"b1#", "b2#", "b3#"},
	"everybody$": {"alice$", "bob$", "carol$", "dave$", "frank$"},
	"offline$":   {"mallory$"},
	"vault#":     {"desk#"},
	"bastion#":   {"web1#"},
}

var (
	// handedOverFiles lists the files that the guides tell one user to hand to another.
	handedOverFiles = []string{"chain", "chain.partial", "db1.token", "record.tar", "epoch", "new-epoch", "c1", "c2",
		"c1.pub", "c2.pub", "c3.pub"}
	// readOnlyCommand matches read-only commands, which are retried until they print what the guide shows.
	readOnlyCommand = regexp.MustCompile(`^(pim-ssh (cluster status|host list|audit|alerts$|inbox|status|doctor$)|pim-hostd doctor)`)
	// shellPrompt matches a shell's prompt. If a guide shows one as the last line of output, the command opens a shell.
	shellPrompt = regexp.MustCompile(`^[a-z]+@[a-z0-9…]+:\S+[#$]$`)
	// policyLine matches a broker's or custodian's entry in the policy. The first broker's entry, from pim-ssh init,
	// spans several lines.
	policyLine = regexp.MustCompile(`(?m)^ *"?([bc][0-9])"?:(?: (?:\{address|"ssh-|"ecdsa-)[^\r\n]*|(?:\n    [a-z]+: .*){4,5})`)
)

// follow types all commands of a section. Each gets a new shell, so a cd or an export is repeated for the later
// commands at the same prompt.
func (r *guideReader) follow(t *testing.T, s guideSection) {
	t.Helper()
	setup := map[string]string{}
	for _, c := range s.commands {
		if strings.HasPrefix(c.line, "cd ") || strings.HasPrefix(c.line, "export ") {
			setup[c.prompt] += c.line + " || exit\n"
		}
		c.setup = setup[c.prompt]
		prompts, many := manyPrompts[c.prompt]
		if !many {
			prompts = []string{c.prompt}
		}
		for _, c.prompt = range prompts {
			r.typeCommand(t, c)
		}
		if then := r.after[c.line]; then != nil {
			then(t)
		}
	}
	for prompt := range r.waiting {
		r.finish(t, prompt)
	}
	r.logOut(t)
}

// logOut exits the open shell, if there is one. In a break-glass session it first exits the root shell that sudo
// started.
func (r *guideReader) logOut(t *testing.T) {
	t.Helper()
	if r.shell == nil {
		return
	}
	if output := r.shell.Output(); strings.Contains(output, "breakglass@") && strings.Contains(output, "root@") {
		r.typeInShell(t, guideCommand{line: "exit", shows: []string{"breakglass@"}})
	}
	r.shell.Type(t, "exit")
	r.shell.Wait(t, time.Minute).Want(t, 0)
	r.shell = nil
}

// typeInShell types a command into the custodians' shell, and waits for the output that the guide shows.
func (r *guideReader) typeInShell(t *testing.T, c guideCommand) labtest.Result {
	t.Helper()
	if r.shell == nil || len(c.shows) == 0 {
		t.Fatalf("%s requires an open shell, and output that shows when it is done", c.line)
	}
	before := len(r.shell.Output())
	r.shell.Type(t, c.line)
	wait.Poll(time.Minute, func() bool { return len(r.compare(c.shows, r.shell.Output()[before:])) == 0 })
	return labtest.Result{Out: r.shell.Output()[before:]}
}

// finish waits for the command that is still running at a prompt. Meanwhile it answers the questions of all waiting
// commands, because this one may depend on them.
func (r *guideReader) finish(t *testing.T, prompt string) {
	t.Helper()
	if s := r.waiting[prompt]; s != nil {
		wait.Poll(2*time.Minute, func() bool {
			for _, other := range r.waiting {
				other.answer(t)
			}
			return s.Ended()
		})
		delete(r.waiting, prompt)
		s.Wait(t, time.Second).Want(t, 0)
	}
}

func (r *guideReader) typeCommand(t *testing.T, c guideCommand) {
	t.Helper()
	c.prompt = r.instead.Replace(c.prompt)
	c.line = r.instead.Replace(c.line)
	r.finish(t, c.prompt)
	for example, value := range r.values {
		c.line = strings.ReplaceAll(c.line, example, value)
	}
	for _, word := range strings.Fields(c.line) {
		if slices.Contains(handedOverFiles, word) && !strings.Contains(c.line, "--out "+word) {
			r.carry(t, word, c.prompt)
		}
	}
	if strings.Contains(c.line, "EDITOR") || c.line == "pim-ssh policy edit" {
		before, err := os.ReadFile(filepath.Join(r.home(t, c.prompt), "policy.yaml"))
		if err != nil {
			// This does not exist at first.
			before, _ = os.ReadFile(filepath.Join(r.home(t, c.prompt), ".config/pim-ssh/policy.yaml"))
		}
		r.Put(t, "desk", "/srv/edited", 0o644, []byte(r.edit(string(before))))
	}
	var got labtest.Result
	var missing []string
	wait.Poll(2*time.Minute, func() bool {
		got = r.run(t, c)
		missing = r.compare(c.shows, got.Out)
		if c.refused {
			return got.Code != 0 // a host learns that a grant has ended shortly after the brokers do
		}
		if c.fails {
			return got.Code != 0 && len(missing) == 0
		}
		if strings.HasPrefix(c.line, "ssh ") && strings.Contains(got.Out, "port 22: Connection refused") {
			return false // a new policy makes the host reload sshd
		}
		hasAnswered := got.Code == 0 || got.Code == labtest.ExitIncomplete
		return !readOnlyCommand.MatchString(c.line) || (hasAnswered && len(missing) == 0)
	})
	t.Logf("%s %s\n%s", c.prompt, c.line, got.Out)
	r.output = got.Out
	switch {
	case c.refused:
		got.Want(t, 1)
	case c.fails:
		got.Refused(t)
	default:
		got.Answered(t) // the tests cut off hosts and restore brokers between the steps of a guide
	}
	for _, line := range missing {
		t.Errorf("%s %s does not print: %s", c.prompt, c.line, line)
	}
	for _, m := range policyLine.FindAllStringSubmatch(got.Out, -1) {
		r.printed[m[1]] = strings.TrimSpace(m[0])
	}
}

// run runs a command until it exits. If the guide shows the command waiting or opening a shell, run returns at that
// point and leaves it running. Result.Out holds both stdout and stderr.
func (r *guideReader) run(t *testing.T, c guideCommand) labtest.Result {
	t.Helper()
	waits := !c.fails && len(c.shows) > 0 && strings.Contains(c.shows[len(c.shows)-1], "waiting")
	machine, root := strings.CutSuffix(c.prompt, "#")
	if root && waits {
		s := &typedCommand{Session: r.BeginLab(r.test, "exec", machine, "-t", "--", "bash", "-c", c.setup+c.line), line: c.line}
		s.answerUntil(t, func(output string) bool { return len(r.compare(c.shows, output)) == 0 })
		r.waiting[c.prompt] = s
		return labtest.Result{Out: s.Output()}
	}
	if root {
		return r.Exec(t, machine, "bash", "-c", "exec 2>&1; "+c.setup+c.line)
	}
	if strings.HasPrefix(c.prompt, "breakglass@") {
		return r.typeInShell(t, c)
	}
	if strings.HasPrefix(c.line, "ssh -f ") {
		c.setup += "trap '' HUP\n" // unlike a reader's, this terminal may close before ssh has detached from it
	}
	command := []string{"env", "NO_COLOR=1", "EDITOR=/srv/editor", "bash", "-o", "pipefail", "-c", c.setup + c.line}
	user, host, onHost := strings.Cut(strings.TrimSuffix(c.prompt, "$"), "@")
	if onHost {
		command = []string{"ssh", "-t", host, c.line}
	}
	opensShell := len(c.shows) > 0 && shellPrompt.MatchString(c.shows[len(c.shows)-1])
	s := &typedCommand{Session: r.Begin(r.test, user, command...), line: c.line}
	s.answerUntil(t, func(output string) bool { return (waits || opensShell) && len(r.compare(c.shows, output)) == 0 })
	if opensShell && !s.Ended() {
		r.shell = s.Session
		return labtest.Result{Out: s.Output()}
	}
	if waits && !s.Ended() {
		r.waiting[c.prompt] = s
		return labtest.Result{Out: s.Output()}
	}
	return s.Wait(t, time.Second)
}

// compare returns the lines of shows that are missing from output, and remembers the real values of the example ids in
// them. Whitespace and revision numbers may differ.
func (r *guideReader) compare(shows []string, output string) (missing []string) {
	for _, shown := range shows {
		shown = r.instead.Replace(shown)
		pattern := regexp.QuoteMeta(strings.Join(strings.Fields(shown), " "))
		example := ""
		pattern = regexp.MustCompile(`revision [0-9]+`).ReplaceAllLiteralString(pattern, `revision [0-9]+`)
		for e, form := range examples {
			if strings.Contains(shown, e) {
				if known := r.values[e]; e == deploymentExample && known != "" {
					form = known
				}
				pattern = strings.Replace(pattern, regexp.QuoteMeta(e), "("+form+")", 1)
				example = e
			}
		}
		m := regexp.MustCompile(strings.NewReplacer(" ", `\s+`, "…", ".*").Replace(pattern)).FindStringSubmatch(output)
		if m == nil {
			missing = append(missing, strings.TrimSpace(shown))
		} else if example != "" {
			r.values[example] = m[1]
		}
	}
	return missing
}

// home returns the path at which the test can access a prompt's home directory.
func (r *guideReader) home(t *testing.T, prompt string) string {
	t.Helper()
	if machine, root := strings.CutSuffix(prompt, "#"); root {
		return filepath.Join(r.Tree(t, machine), "root")
	}
	return filepath.Join(r.Tree(t, "desk"), "home", strings.TrimSuffix(prompt, "$"))
}

// carry finds the newest file with this name in the home directories of the users and b1, and copies it to the prompt
// to. It does nothing if there is none.
func (r *guideReader) carry(t *testing.T, name, to string) {
	t.Helper()
	var newest string
	var written time.Time
	for _, from := range []string{"alice$", "dave$", "carol$", "mallory$", "b1#"} {
		path := filepath.Join(r.home(t, from), name)
		if info, err := os.Stat(path); err == nil && info.ModTime().After(written) {
			newest = path
			written = info.ModTime()
		}
	}
	if newest != "" {
		r.give(t, to, name, read(t, newest))
	}
}

// give writes a file to a prompt's home directory, with that directory's owner.
func (r *guideReader) give(t *testing.T, prompt, name string, content []byte) {
	t.Helper()
	home := r.home(t, prompt)
	path := filepath.Join(home, name)
	if has, _ := os.ReadFile(path); bytes.Equal(has, content) {
		return
	}
	info, err := os.Stat(home)
	if err == nil {
		err = os.WriteFile(path, content, 0o600)
	}
	if err == nil {
		owner := info.Sys().(*syscall.Stat_t)
		err = os.Chown(path, int(owner.Uid), int(owner.Gid))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// givePackages copies the packages in debs to root's home directory on each machine.
func (r *guideReader) givePackages(t *testing.T, debs map[string]string, machines ...string) {
	t.Helper()
	for _, file := range debs {
		content := read(t, file)
		for _, machine := range machines {
			r.give(t, machine+"#", filepath.Base(file), content)
		}
	}
}

// publicKey returns a user's SSH public key, as the user would send it to a steward.
func (r *guideReader) publicKey(t *testing.T, user string) string {
	t.Helper()
	return strings.TrimSpace(string(read(t, filepath.Join(r.home(t, user+"$"), ".ssh/id_ed25519.pub"))))
}

// pastePrinted replaces the entries of brokers and custodians in a policy with the ones that they last printed.
func (r *guideReader) pastePrinted(policy string) string {
	return policyLine.ReplaceAllStringFunc(policy, func(old string) string {
		printed, isNew := r.printed[policyLine.FindStringSubmatch(old)[1]]
		if !isNew {
			return old
		}
		indent := strings.TrimSuffix(old, strings.TrimLeft(old, " "))
		return indent + printed
	})
}

// guideChecks maps a section's heading to a function that wraps the section in a test's own steps. The function must
// call follow to run the section's commands.
type guideChecks map[string]func(t *testing.T, follow func())

// runStep runs a subtest, and stops the test if it fails, because later steps depend on it.
func runStep(t *testing.T, name string, step func(t *testing.T)) {
	t.Helper()
	if !t.Run(name, step) {
		t.FailNow()
	}
}

// followGuide follows every section of a page, and stops the test at the first that fails.
func (r *guideReader) followGuide(t *testing.T, name string, checks guideChecks) {
	t.Helper()
	for _, s := range readGuide(t, name).sections {
		check := checks[s.heading]
		delete(checks, s.heading)
		if len(s.commands) == 0 && check == nil {
			continue
		}
		runStep(t, name+" "+s.heading, func(t *testing.T) {
			if check == nil {
				r.follow(t, s)
			} else {
				check(t, func() { r.follow(t, s) })
			}
		})
	}
	for heading := range checks {
		t.Errorf("%s has no section %q any more", name, heading)
	}
}
