package summary

import (
	"cmp"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/statement"
)

// addReport adds what a host reported. Only the counts of activity depend on q.
func (a *Access) addReport(q Question, row Event, r statement.Report) {
	row.Happened = cmp.Or(r.At, row.At)
	a.recorded.add(row.Hosts[0], r)
	if IsUse(r) {
		a.noteLogged(row)
	}
	if r.What == statement.SessionOpened || r.What == statement.CommandRan {
		a.firstUsed = min(cmp.Or(a.firstUsed, row.Happened), row.Happened)
		a.lastStart = max(a.lastStart, row.Happened)
		a.usedAs = lists.AppendNew(a.usedAs, r.Account)
	}

	dated := min(row.Happened, row.At) // nothing happens after it is logged
	isInPeriod := q.Overlaps(dated, dated)
	count := func(uses int, add func()) {
		if isInPeriod {
			add()
			return
		}
		a.Outside += uses
		if dated.Add(hostverify.Slack) < row.At && q.Overlaps(row.At, row.At) {
			a.lateUses = append(a.lateUses, lateUse{row.Index, uses, add})
		}
	}

	switch r.What {
	case statement.SessionOpened:
		a.lastUsed = max(a.lastUsed, row.Happened)
		if !strings.HasPrefix(r.Service, "sudo") {
			count(1, func() { a.Logins++ })
		}
	case statement.SessionClosed:
		a.lastUsed = max(a.lastUsed, row.Happened)
		a.ExitStatus = cmp.Or(a.ExitStatus, ExitOf(r))
	case statement.SessionRefused:
		if isInPeriod {
			a.addRefusal(row.Hosts[0], r)
		}
	case statement.CommandRan:
		a.lastUsed = max(a.lastUsed, row.Happened)
		if IsApprovedRun(r) {
			a.CommandStarted = row.Happened
			a.starts++
			return
		}
		run := Command{row.Happened, row.Hosts[0], r.Account, r.Command}
		count(1, func() {
			a.SudoRuns++
			a.Commands = append(a.Commands, run)
		})
	case statement.ReportsSummed:
		sum := cmp.Or(r.Sum, &statement.Sum{})
		a.lastUsed = max(a.lastUsed, row.Happened)
		a.SummedReports += sum.Reports
		runs := sum.Runs
		if a.Command != "" { // the only run is that command
			runs = 0
		}
		count(sum.Logins+runs, func() {
			a.Logins += sum.Logins
			a.SudoRuns += runs
			a.SummedRuns += runs
		})
	case statement.GrantEnded:
		if r.LeavesWork() {
			a.WorkLeft = lists.AppendNew(a.WorkLeft, row.Hosts[0])
		}
	case statement.ResidueFound:
		if found := r.LeftBehind(); found.Cleared == "" && found.IsUnknown() {
			a.Unchecked++
		} else if found.Cleared == "" {
			a.Residue = append(a.Residue, row.Actor+": "+found.Summary())
			a.changes = append(a.changes, row.Actor+": "+Neutral(found).Summary()+otherAuthors(found))
		}
	case statement.HostEntered:
		a.Kind = BreakglassKind(r)
		a.From = row.Happened
		a.State = BreakglassOpen
		if a.Kind == ByGap {
			a.State = ByGap
			a.EndedAt = a.From
			a.EndedWhy = strings.Join(r.Items, "; ")
			return
		}
		a.Logins = 1
		a.Accounts = []statement.Account{r.Account}
	case statement.HostLeft:
		a.State = BreakglassLeft
		a.EndedAt = row.Happened
		if a.EndedAt < a.From { // the host's clock was set back during the session
			a.lastUsed = row.At
		}
		for _, item := range r.Items {
			if strings.HasPrefix(item, statement.ItemRecording) {
				a.SudoRuns++
			} else {
				a.recorded.missing++
			}
		}
	}
}

// addRefusal counts a refusal, unless it is a duplicate. A refused sudo command is often reported twice: first by the
// agent, and then from sudo's own log, which adds the command line.
func (a *Access) addRefusal(host statement.HostName, r statement.Report) {
	isFromSudoLog := strings.HasPrefix(r.Why, "sudo: ")
	if at, wasRefused := a.refused[host]; wasRefused && isFromSudoLog && max(at-r.At, r.At-at) <= 1 {
		delete(a.refused, host)
		return
	}

	a.Refusals++
	if strings.HasPrefix(r.Service, "sudo") && !isFromSudoLog {
		if a.refused == nil {
			a.refused = map[statement.HostName]statement.Time{}
		}
		a.refused[host] = r.At
	}
}
