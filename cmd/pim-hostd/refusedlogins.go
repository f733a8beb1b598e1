package main

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/pam/system"
)

// sshdCursor is the position in the journal up to which refused logins were read. It is lost when the machine stops.
const sshdCursor = runDir + "/sshd.cursor"

// maxReads is a timeout for an unfinished login, counted in reads of the journal. After that many reads, the login
// counts as failed. Five reads span 150 s, which is longer than the 120 s that sshd allows for authentication.
const maxReads = 5

// refusedLogins finds failed logins to the breakglass account in sshd's journal. The zero value is ready to use.
type refusedLogins struct {
	connections map[string]*connection
	// readAll holds the headers of the journal files (see journalHeads), as they were just before the journal was last
	// read to its end. If the headers are still the same, nothing new has been logged.
	readAll string
}

// connection is what sshd has logged about a connection that is still open.
type connection struct {
	keys  []string
	reads int
}

// maxLines is the maximum number of journal lines to read at once. The next read continues where this one stopped.
const maxLines = 20000

// read returns the break-glass logins that sshd has refused since the last call. Its position in the journal is saved
// in a file, so it also finds logins that were refused while the agent was not running.
func (r *refusedLogins) read(ctx context.Context) ([]string, error) {
	heads := journalHeads("/run/log/journal", "/var/log/journal")
	if heads != "" && heads == r.readAll {
		return r.parse(""), nil
	}

	out, err := system.Run(ctx, nil, "journalctl", "--quiet", "--output=cat", "--boot",
		"--lines="+strconv.Itoa(maxLines), "--cursor-file="+sshdCursor, "--identifier=sshd", "--identifier=sshd-session")
	if err != nil {
		return nil, err
	}
	r.readAll = ""
	if bytes.Count(out, []byte("\n")) < maxLines {
		r.readAll = heads
	}
	return r.parse(string(out)), nil
}

// journalHeads returns the concatenated headers of the system's journal files, or "" if it cannot read them. A header
// includes the number of entries, so an unchanged result means that nothing new was logged.
func journalHeads(dirs ...string) (heads string) {
	for _, dir := range dirs {
		paths, _ := filepath.Glob(dir + "/*/system.journal") // the pattern is valid
		for _, path := range paths {
			file, err := os.Open(path)
			if err != nil {
				return ""
			}
			var head [208]byte // the part of the header that all versions of the format share
			_, err = io.ReadFull(file, head[:])
			file.Close()
			if err != nil {
				return ""
			}
			heads += string(head[:])
		}
	}
	return heads
}

var (
	keyTried = regexp.MustCompile(`^(Partial|Failed|Accepted) publickey for breakglass from (\S+ port \d+) ssh2: (.*)$`)
	tryEnded = regexp.MustCompile(`^(?:Connection (?:closed|reset) by|Disconnected from|Disconnecting) ` +
		`(?:authenticating|invalid) user breakglass (\S+ port \d+)(?:: Too many authentication failures)?(?: \[preauth\])?$`)
)

// parse finds failed break-glass logins in sshd's log lines. It returns a message for each, which lists the keys that
// were tried.
//
// A login has failed if its connection closed during authentication. sshd's log line for a timeout lacks the account
// and port, so it cannot be matched to a connection. parse therefore also reports any connection that still seems open
// after maxReads calls.
func (r *refusedLogins) parse(journal string) []string {
	if r.connections == nil {
		r.connections = map[string]*connection{}
	}
	var all []string
	end := func(from string) {
		text := []string{"break-glass login from " + strings.Fields(from)[0] + " without enough keys"}
		if one := r.connections[from]; one != nil {
			text = append(text, one.keys...)
		}
		all = append(all, strings.Join(text, "; "))
		delete(r.connections, from)
	}

	for line := range strings.Lines(journal) {
		line = strings.TrimSpace(line)
		if m := keyTried.FindStringSubmatch(line); m != nil {
			r.try(m[1], m[2], m[3])
		}
		if m := tryEnded.FindStringSubmatch(line); m != nil {
			end(m[1])
		}
	}

	for _, from := range lists.SortedKeys(r.connections) {
		r.connections[from].reads++
		if r.connections[from].reads > maxReads {
			end(from)
		}
	}
	return all
}

// try notes that a client offered a key to sshd. how is sshd's result: "Failed", "Partial" or "Accepted". After
// "Accepted", the login has succeeded, so the connection is no longer tracked.
func (r *refusedLogins) try(how, from, key string) {
	if how == "Accepted" {
		delete(r.connections, from)
		return
	}
	one := r.connections[from]
	if one == nil {
		one = &connection{}
		r.connections[from] = one
	}

	text := "rejected " + key
	at := len(one.keys)
	if how == "Partial" {
		text = "accepted " + key
		at = 0 // list accepted keys first, because long reports are truncated
	}
	if !slices.Contains(one.keys, text) {
		one.keys = slices.Insert(one.keys, at, text)
	}
}
