package hostverify

import (
	"slices"

	"pim-ssh/broker/statement"
)

// commandDelay is how long a host may wait for a sudo run's command to appear in sudo's log.
const commandDelay statement.Seconds = 30

// Closing reads one host's reports in sequence order, to find out when the host has finished reporting on a grant or
// break-glass session. It verifies nothing.
type Closing struct {
	grant      string
	breakglass string // ID of a break-glass session; if set, grant is ignored
	until      statement.Time
	hasSudo    bool // the grant allows sudo; if not, any use of sudo in its sessions is under another grant

	isEnded     bool
	isBehind    bool // the host reported the grant's end ahead of older reports, which are still to come
	hasSessions bool

	// Pending sudo runs are tracked because hosts up to 0.3.0 can report the end of a grant before they report its last
	// sudo commands.
	runs          []sudoRun      // sudo runs whose command has not been reported yet, oldest first
	completeUntil statement.Time // the host has sent every report that it signed before this time
}

type sudoRun struct {
	session string
	began   statement.Time
}

// NewClosing returns a Closing that tracks a host's reports about one grant. The given time is the end of the grant or,
// if the grant was extended, the end of its last extension.
func NewClosing(grant string, until statement.Time) *Closing {
	return &Closing{grant: grant, until: until, hasSudo: true}
}

// See processes the next report. For a batch, call it with each report in the batch.
func (c *Closing) See(r *statement.Report) {
	isAbout := r.Grant == c.grant
	if c.breakglass != "" {
		isAbout = r.Grant == "" && r.Session == c.breakglass
	}
	isEnd := isAbout && r.What == statement.GrantEnded
	switch {
	case isEnd && r.IsAhead():
		c.isEnded = false
		c.isBehind = true
	case isEnd:
		c.isEnded = true
		c.isBehind = false
	// The host still has older reports to send, so skip the next case. A report from after the grant's window would not
	// prove that the host has finished, because that report may also have overtaken the older reports.
	case c.isBehind:
	case isAbout && r.What == statement.HostLeft, c.isAfterWindow(r):
		c.isEnded = true
	}

	c.hasSessions = c.hasSessions || (isAbout && r.Session != "")
	if c.hasSudo {
		c.seeRun(r, isAbout)
	}
	if (isEnd || keepsItsTurn(r)) && !r.IsAhead() {
		c.completeUntil = max(c.completeUntil, r.Created)
	}
	if c.isEnded {
		c.runs = slices.DeleteFunc(c.runs, func(run sudoRun) bool { return run.began.Add(commandDelay) < c.completeUntil })
	}
}

// IsClosed reports whether the host has sent all its reports about the grant or break-glass session.
func (c *Closing) IsClosed() bool { return c.isEnded && len(c.runs) == 0 }

// isAfterWindow reports whether a report is late enough to imply that the grant has ended on the host.
func (c *Closing) isAfterWindow(r *statement.Report) bool {
	return c.breakglass == "" && r.At > c.until.Add(Slack) && !r.IsAhead() && (!c.hasSessions || keepsItsTurn(r))
}

func (c *Closing) seeRun(r *statement.Report, isAbout bool) {
	switch {
	case isAbout && r.What == statement.SessionOpened && r.Service != "sshd":
		c.runs = append(c.runs, sudoRun{r.Session, r.At})
	case r.What == statement.CommandRan && r.Session != "":
		// Match by session ID alone, because hosts up to 0.3.0 may report the command under a different grant.
		c.runs = slices.DeleteFunc(c.runs, func(run sudoRun) bool { return run.session == r.Session })
	case isAbout && r.What == statement.CommandRan: // the command has no session ID, because the host's agent restarted
		if i := c.nearestRun(r.At); i >= 0 {
			c.runs = slices.Delete(c.runs, i, i+1)
		}
	case isAbout && r.What == statement.ReportsSummed: // checkSums reports this as a separate gap
		c.runs = nil
	}
}

// nearestRun matches a reported command to a pending sudo run by time. That is needed if the report has no session ID,
// as happens after the agent restarts. The result is the index in c.runs of the run that began closest to the given
// time, or -1 if none is within commandDelay.
//
// On a tie, the earlier run wins. The later run may have begun after the restart, in which case its command would have
// a session ID.
func (c *Closing) nearestRun(at statement.Time) int {
	nearest := -1
	least := statement.Time(commandDelay)
	for i, run := range c.runs {
		if distance := max(run.began-at, at-run.began); distance < least {
			nearest = i
			least = distance
		}
	}
	return nearest
}

// keepsItsTurn reports whether hosts send this kind of report only after all earlier reports. Other kinds may jump the
// queue.
func keepsItsTurn(r *statement.Report) bool {
	return r.What.IsRoutine() || r.What == statement.SessionRefused || r.What == statement.HostPrivileges
}
