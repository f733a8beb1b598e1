package reader

import (
	"fmt"

	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// A host's time counts only while the log does not contradict it. A misdated use may have happened between the host's
// earlier reports and the time at which it was logged. It is listed in the period in which it was logged, and makes an
// earlier period in that range incomplete. Neither needs more of the log than the search for missing reports reads.

// hostClock is what a machine's reports so far say about its clock.
type hostClock struct {
	reached  statement.Time // the real time was at least this
	isBehind bool           // the machine itself has reported that its clock is behind
	misdated []misdatedUse
}

// misdatedUse is a report of a use whose real time is between from and logged.At.
type misdatedUse struct {
	dated, from statement.Time
	logged      event.Header
}

// see processes the machine's next report, which must not be a batch. inOrder is progress.inOrder.
func (c *hostClock) see(logged event.Header, r statement.Report, inOrder statement.Time) {
	earlier := c.reached
	if r.What.IsRoutine() { // before rules 7, other kinds of report overtook these without saying so
		earlier = inOrder
	}
	latest := r.At.Add(hostverify.Slack)
	if summary.IsUse(r) && (latest < min(earlier, logged.At) || (c.isBehind && latest < logged.At)) {
		c.misdated = append(c.misdated, misdatedUse{r.At, c.reached, logged})
	}
	if r.What == statement.HostReady {
		skew, _ := r.ClockSkew()
		c.isBehind = skew < -hostverify.Slack
	}
	// An agent that was down reports each session's end before the start of the next, even if they overlapped.
	if !r.IsAhead() && r.What != statement.HostLeft {
		c.reached = min(max(c.reached, r.At), logged.At)
	}
}

// checkClock returns a reason if a misdated use may belong to the period, although it was logged later.
func (s *Selection) checkClock(m *machine) []verdict.Reason {
	for _, use := range m.clock.misdated {
		if use.from < s.Until && use.logged.At >= s.Until {
			return []verdict.Reason{{State: verdict.Incomplete, Code: ClockWrong, Host: m.name, From: use.from, Until: use.logged.At,
				Text: fmt.Sprintf("%s reported a session of %s out of order, so its clock was wrong or its agent was down", m.name, use.dated),
				Next: "to list it, use --until " + (use.logged.At + 1).String()}}
		}
	}
	return nil
}

// addMisdated adds the grants and sessions that were logged in the period, and that a wrong clock has dated before it.
func (s *Selection) addMisdated(sum *summary.Accesses) error {
	hosts := sum.LateHosts()
	if len(hosts) == 0 {
		return nil
	}
	machines, err := s.newMachineScan(hosts)
	if err == nil {
		err = s.readReports(machines)
	}
	misdated := map[uint64]bool{}
	for _, m := range machines.all {
		for _, use := range m.clock.misdated {
			misdated[use.logged.Index] = true
		}
	}
	sum.Redate(func(index uint64) bool { return misdated[index] })
	return s.logs.tolerateArchive(err)
}
