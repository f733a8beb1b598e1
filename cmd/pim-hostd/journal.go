package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// readJournal returns a program's journal lines from the last 30 days that match pattern, newest first. otherName is a
// second name under which the program may log. The result is empty if there is no journal.
func readJournal(ctx context.Context, pattern, program, otherName string) string {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	out, err := system.Runner{Stderr: true}.Run(ctx, "journalctl", "--quiet", "--output=cat", "--since=-30d",
		"--reverse", "--grep="+pattern, "--identifier="+program, "--identifier="+otherName)
	if err != nil && (len(out) > 0 || ctx.Err() != nil) { // with no matching line, journalctl fails without output
		fmt.Fprintf(os.Stderr, "pim-hostd: cannot read all of the journal, so jobs may be missing below; check: journalctl -t %s\n", program)
	}
	return string(out)
}

// recentSudoCommands counts the sudo commands in the journal. It searches under both "sudo" and "sudo-rs", because
// sudo-rs logs under whichever name was used to run it.
func recentSudoCommands(ctx context.Context) map[sudoCommand]int {
	return countSudoCommands(readJournal(ctx, "COMMAND=", "sudo", "sudo-rs"))
}

// recentLogins returns sshd's lines about logins. Since OpenSSH 9.8 sshd-session logs them.
func recentLogins(ctx context.Context) string {
	return readJournal(ctx, "^Accepted ", "sshd", "sshd-session")
}

// sudoCommand is a command that somebody ran with sudo.
type sudoCommand struct {
	by, as  statement.Account
	command string
	// hasExtras is true if the sudo call set environment variables or chose a group to run as. Exempting the command in
	// host.yaml would not allow such a call.
	hasExtras bool
}

// sudoRan matches the log line of a command that sudo ran, such as "bob : PWD=/ ; USER=root ; COMMAND=/bin/ls". It does
// not match a refused command, whose line has the reason right after the colon. Extra spaces are allowed, because
// sudo-rs writes a space where the terminal or the arguments are missing.
var sudoRan = regexp.MustCompile(`^ *(\S+) : +(?:[A-Z]+=.* ; )?USER=(\S+) ; (?:[A-Z]+=.* ; )?COMMAND=(/.*)$`)

// countSudoCommands counts the sudo commands of everybody but root.
func countSudoCommands(journal string) map[sudoCommand]int {
	seen := map[sudoCommand]int{}
	for line := range strings.Lines(journal) {
		m := sudoRan.FindStringSubmatch(strings.TrimRight(line, " \n"))
		if m == nil || m[1] == "root" {
			continue
		}
		seen[sudoCommand{statement.Account(hostprivileges.Escape(m[1])), statement.Account(hostprivileges.Escape(m[2])),
			hostprivileges.Escape(m[3]), strings.Contains(line, "; ENV=") || strings.Contains(line, "; GROUP=")}]++
	}
	return seen
}

// sshdAcceptedHow matches sshd's log line for a successful login. It captures the authentication method and the
// account. For a login with a key, it also captures the fingerprint and the rest of the line.
var sshdAcceptedHow = regexp.MustCompile(`^Accepted (\S+) for (\S+) from \S+ port \d+ \S+(?: \S+ (SHA256:\S+)(.*))?`)

// login is an account and the method by which someone logged in to it.
type login struct {
	account statement.Account
	how     string // such as "password" or "publickey SHA256:…"
}

// countLogins counts the ssh logins in the journal by account and key. All of an account's certificate logins share one
// count, because each grant uses a different key.
func countLogins(journal string) map[login]int {
	seen := map[login]int{}
	for line := range strings.Lines(journal) {
		m := sshdAcceptedHow.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		how := strings.TrimSpace(m[1] + " " + m[3])
		if m[4] != "" {
			how = "certificate"
		}
		seen[login{statement.Account(hostprivileges.Escape(m[2])), hostprivileges.Escape(how)}]++
	}
	return seen
}
