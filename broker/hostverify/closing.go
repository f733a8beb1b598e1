package hostverify

import (
	"slices"

	"pim-ssh/broker/statement"
)

// commandDelay is how long after a sudo run began a host may still be waiting for its line in sudo's log.
const commandDelay statement.Seconds = 30

// Closing follows one host's reports, in the order of their numbers, until they close its account of a grant or
// break-glass session. It verifies nothing.
type Closing struct {
	grant   string
	entry   string // the name of a break-glass session; if it is set, grant does not count
	until   statement.Time
	hasSudo bool // if not, any sudo run in its sessions belongs to another grant

	isEnded     bool
	isBehind    bool // the end was sent ahead of other reports
	hasSessions bool

	// Hosts up to 0.3.0 report the end of a grant without waiting for the commands of its last sudo runs.
	runs  []sudoRun      // whose commands are not reported yet, in the order of their reports
	heard statement.Time // the host has sent everything that it signed before this
}

type sudoRun struct {
	session string
	began   statement.Time
}

// NewClosing returns the Closing for a grant whose window, with those of its extensions, ends at until.
func NewClosing(grant string, until statement.Time) *Closing {
	return &Closing{grant: grant, until: until, hasSudo: true}
}

// See takes the next report. For a batch, call it with each report in the batch.
func (c *Closing) See(r *statement.Report) {
	isAbout := r.Grant == c.grant
	if c.entry != "" {
		isAbout = r.Grant == "" && r.Session == c.entry
	}
	isEnd := isAbout && r.What == statement.GrantEnded
	switch {
	case isEnd && r.IsAhead():
		c.isEnded = false
		c.isBehind = true
	case isEnd:
		c.isEnded = true
		c.isBehind = false
	case c.isBehind: // a later time proves nothing: others overtake too
	case isAbout && r.What == statement.HostLeft, c.isAfterWindow(r):
		c.isEnded = true
	}
	c.hasSessions = c.hasSessions || (isAbout && r.Session != "")
	if c.hasSudo {
		c.seeRun(r, isAbout)
	}
	if (isEnd || keepsItsTurn(r)) && !r.IsAhead() {
		c.heard = max(c.heard, r.Created)
	}
	if c.isEnded {
		c.runs = slices.DeleteFunc(c.runs, func(run sudoRun) bool { return run.began.Add(commandDelay) < c.heard })
	}
}

// IsClosed reports whether the host has nothing more to send about the sessions.
func (c *Closing) IsClosed() bool { return c.isEnded && len(c.runs) == 0 }

// isAfterWindow reports whether a report stands in for the end of a grant.
func (c *Closing) isAfterWindow(r *statement.Report) bool {
	return c.entry == "" && r.At > c.until.Add(Slack) && !r.IsAhead() && (!c.hasSessions || keepsItsTurn(r))
}

func (c *Closing) seeRun(r *statement.Report, isAbout bool) {
	switch {
	case isAbout && r.What == statement.SessionOpened && r.Service != "sshd":
		c.runs = append(c.runs, sudoRun{r.Session, r.At})
	case r.What == statement.CommandRan && r.Session != "": // hosts up to 0.3.0 may name another grant
		c.runs = slices.DeleteFunc(c.runs, func(run sudoRun) bool { return run.session == r.Session })
	case isAbout && r.What == statement.CommandRan: // the agent was restarted, and no longer knew the session
		if i := c.nearestRun(r.At); i >= 0 {
			c.runs = slices.Delete(c.runs, i, i+1)
		}
	case isAbout && r.What == statement.ReportsSummed: // which is a gap of its own
		c.runs = nil
	}
}

// nearestRun returns the position of the run that began nearest to a time, or -1 if none is near. Of several it returns
// the first, because later ones may be those of the new agent, which names their sessions.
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

// keepsItsTurn reports whether hosts send a report only after all earlier ones. Other kinds may overtake.
func keepsItsTurn(r *statement.Report) bool {
	return r.What.IsRoutine() || r.What == statement.SessionRefused || r.What == statement.HostPrivileges
}
