package witness

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// runCommand requests a grant for a single command, has it approved, and runs the command. Such a grant allows logging
// in to the role's account, but gives none of the role's sudo rights.
func (d *driver) runCommand(h *host) {
	const length = 40 * time.Second
	r := pick(d, slices.DeleteFunc(slices.Clone(roles), func(r role) bool { return r.login == "" || r.isEmergency })...)
	u := use{host: h, users: []string{pick(d, "alice", "alice", pick(d, leavers...))}, marker: d.newName("mark"), status: pick(d, 0, 0, 3)}
	g := &grant{name: r.name, login: r.login, user: u.users[0], hosts: []string{h.name},
		command: fmt.Sprintf(`echo %s; : a\b; cat; exit %d`, u.marker, u.status)}
	run := fmt.Sprintf("run %s@%s --role %s --for %s --why %s", g.login, h.name, g.name, length, d.newName("task"))
	if d.happens(50) && strings.Contains(d.pim(g.user, "run --help").Out, "--input") { // -witness.source may be older
		g.input = "input for " + u.marker + "\n"
		d.Put(d.t, "desk", "/tmp/"+u.marker, 0o644, []byte(g.input))
		run += " --input /tmp/" + u.marker
	}

	g.window.since = time.Now()
	request := find(`approve r-([a-z2-7]+)`, d.act(g.user, "%s --no-wait -- %s", run, g.command).Err)
	if request == "" || d.act("bob", "approve --yes --quiet r-%s", request).Code != 0 {
		return
	}
	g.id = "g-" + find(`"[rg]-([a-z2-7]{26})"`, d.pim("bob", "show --json r-%s", request).Out)
	g.window.until = time.Now().Add(length + time.Second)
	d.grants = append(d.grants, g)

	u.at.since = time.Now()
	got := d.act(g.user, "%s --timeout 10s -- %s", run, g.command)
	u.at.until = time.Now()
	d.loginAttempts = append(d.loginAttempts, u)
	if !strings.Contains(got.Out, u.marker) {
		return
	}
	g.isEnded = true
	if got.Code != u.status {
		d.fail("run does not pass on the exit status", "%s: %d\n%s", g.command, got.Code, got.Err)
	}
	if got.Out != u.marker+"\n"+g.input {
		d.fail("a command gets the wrong input", "%s: want %q, got %q", g.command, g.input, got.Out)
	}
	accepted := d.awaitLogLine(&u, "sshd", "Accepted publickey for "+g.login)
	u.account = find(` for (\S+) from `, accepted)
	u.certificate = find(` ID \S*(g-[a-z2-7]{26})`, accepted)
	d.recordUse(u, byCommand)
}

// checkCommand checks that a row shows the command of its grant, if it has one. The row of such a grant must have no
// sudo runs, and must not match a filter for an account that the command could not use.
func (a answer) checkCommand(row jsonLine) {
	i := slices.IndexFunc(a.grants, func(g *grant) bool { return g.id == row.ID })
	if i < 0 {
		return
	}
	g := a.grants[i]
	switch {
	case row.Command != g.command || row.Input != g.input:
		a.fail("a row has the wrong command or input", "want %q and %q for %s\n%s", g.command, g.input, row.ID, a.text)
	case g.command == "":
	case row.SudoRuns > 0 || len(row.Commands) > 0:
		a.fail("a command is shown as a sudo run", "%s\n%s", row.ID, a.text)
	case a.q.account != "" && a.q.account != g.login && g.login != "root":
		a.fail("a command is listed for another account", "%s\n%s", row.ID, a.text)
	}
}

// showsEnd reports whether the row has the correct start time and exit status for the approved command u.
func showsEnd(row jsonLine, u *use) bool {
	return u.at.widened(time.Second).has(row.CommandStarted) && row.ExitStatus != nil && *row.ExitStatus == u.status
}
