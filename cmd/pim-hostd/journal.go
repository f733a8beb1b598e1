package main

import (
	"context"
	"regexp"
	"strings"

	"pim-ssh/broker/inventory"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// readJournal returns a program's log of the last 30 days, at most 20 000 lines. It is empty if there is no journal.
func readJournal(ctx context.Context, program string) string {
	out, _ := system.Run(ctx, nil, "journalctl", "--quiet", "--output=cat", "--since=-30d", "--lines=20000",
		"--identifier="+program)
	return string(out)
}

// sudoCommand is a command that somebody ran with sudo.
type sudoCommand struct {
	by, as  statement.Account
	command string
}

// sudoRan matches the log line of a command that sudo ran. If sudo refused it, the reason comes before the first NAME=.
var sudoRan = regexp.MustCompile(`^ *(\S+) : (?:[A-Z]+=.* ; )?USER=(\S+) ; (?:[A-Z]+=.* ; )?COMMAND=(/.*)$`)

// countSudoCommands counts the sudo commands of everybody but root.
func countSudoCommands(journal string) map[sudoCommand]int {
	seen := map[sudoCommand]int{}
	for line := range strings.Lines(journal) {
		m := sudoRan.FindStringSubmatch(strings.TrimSuffix(line, "\n"))
		if m == nil || m[1] == "root" {
			continue
		}
		seen[sudoCommand{statement.Account(inventory.Printable(m[1])), statement.Account(inventory.Printable(m[2])),
			inventory.Printable(m[3])}]++
	}
	return seen
}

var sshdAccepted = regexp.MustCompile(`^Accepted \S+ for (\S+) from `)

// countLogins counts ssh logins by account.
func countLogins(journal string) map[statement.Account]int {
	seen := map[statement.Account]int{}
	for line := range strings.Lines(journal) {
		if m := sshdAccepted.FindStringSubmatch(line); m != nil {
			seen[statement.Account(inventory.Printable(m[1]))]++
		}
	}
	return seen
}
