package main

import (
	"context"
	"regexp"
	"strings"

	"pim-ssh/broker/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// readJournal returns a program's log of the last 30 days, at most 20 000 lines. It is empty if there is no journal.
// otherName is a second name under which it may log.
func readJournal(ctx context.Context, program, otherName string) string {
	out, _ := system.Run(ctx, nil, "journalctl", "--quiet", "--output=cat", "--since=-30d", "--lines=20000",
		"--identifier="+program, "--identifier="+otherName)
	return string(out)
}

// recentSudoCommands counts what the journal has. sudo-rs logs under the name by which it was called.
func recentSudoCommands(ctx context.Context) map[sudoCommand]int {
	return countSudoCommands(readJournal(ctx, "sudo", "sudo-rs"))
}

// recentLogins counts what the journal has. Since OpenSSH 9.8 sshd-session logs a login.
func recentLogins(ctx context.Context) map[statement.Account]int {
	return countLogins(readJournal(ctx, "sshd", "sshd-session"))
}

// sudoCommand is a command that somebody ran with sudo.
type sudoCommand struct {
	by, as  statement.Account
	command string
}

// sudoRan matches the log line of a command that sudo ran. If sudo refused it, the reason comes before the first NAME=.
// sudo-rs leaves a space in place of a missing terminal, and of missing arguments.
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
			hostprivileges.Escape(m[3])}]++
	}
	return seen
}

var sshdAccepted = regexp.MustCompile(`^Accepted \S+ for (\S+) from `)

// countLogins counts ssh logins by account.
func countLogins(journal string) map[statement.Account]int {
	seen := map[statement.Account]int{}
	for line := range strings.Lines(journal) {
		if m := sshdAccepted.FindStringSubmatch(line); m != nil {
			seen[statement.Account(hostprivileges.Escape(m[1]))]++
		}
	}
	return seen
}
