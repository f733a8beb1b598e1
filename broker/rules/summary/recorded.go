package summary

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// recorded tracks the recordings that hosts reported for one grant or break-glass session.
type recorded struct {
	sudo, logins bool // whether sudo sessions, and SSH logins, are expected to be recorded
	missing      int  // number of "missing: …" items in the host's report at the end of a break-glass session

	// The map keys include the host, so that one host's reports cannot affect another's entries.
	anchors map[onHost]statement.Anchor // the latest reported chunk count and hash of each recording
	// owed maps a session name to the number of recordings that are still expected for it. There can be more than one,
	// because a host may reuse a session name.
	owed map[onHost]int
}

// onHost is a recording ID or a session name, qualified by its host.
type onHost struct {
	host statement.HostName
	name string
}

func (r *recorded) expect(g broker.Grant) {
	r.sudo = g.Record != policy.RecordNone
	// If the grant's sessions are recorded, expect a recording of every login, unless the role permits port forwarding.
	// In that case some logins may only forward ports, and those have no recording. Under a grant for one command, only
	// the login that starts the command has one.
	r.logins = r.sudo && g.Command == "" && !slices.Contains(g.Permit, policy.PortForwarding)
}

func (r *recorded) add(host statement.HostName, report statement.Report) {
	isOwed := report.What == statement.SessionOpened && (r.logins || (r.sudo && report.Service != "sshd"))
	isOwed = isOwed || (r.sudo && IsApprovedRun(report))
	if !isOwed && report.Anchor == nil {
		return
	}
	if r.anchors == nil {
		r.anchors = map[onHost]statement.Anchor{}
		r.owed = map[onHost]int{}
	}

	session := onHost{host, report.Session}
	if isOwed {
		r.owed[session]++
		return
	}

	recording := onHost{host, string(report.Anchor.ID)}
	if _, known := r.anchors[recording]; !known {
		r.owed[session]--
	}
	r.anchors[recording] = *report.Anchor
}

// UnknownCommands says how many logins in a grant's reports have neither a complete recording nor an approved command.
// It returns "" if there are none.
func UnknownCommands(reports []statement.Report) string {
	unknown := 0
	awaited := map[onHost]bool{}
	for _, r := range reports {
		session := onHost{r.Host, r.Session}
		if r.What == statement.SessionOpened && r.Service == "sshd" {
			awaited[session] = true
			unknown++
		} else if a := r.Anchor; awaited[session] && (IsApprovedRun(r) || (a != nil && a.Last && a.Pieces > 0 && a.Gaps == 0)) {
			delete(awaited, session)
			unknown--
		}
	}
	if unknown == 0 {
		return ""
	}
	return "the commands of " + count(unknown, "login", "logins") + " are unknown: no complete recording was reported"
}

// count returns the number of non-empty recordings, and the number of incomplete ones. A recording is incomplete if it
// is empty or has gaps. If the access has ended (isOver), recordings that were never finished or never started count as
// incomplete too.
func (r *recorded) count(isOver bool) (recordings, incomplete int) {
	for _, anchor := range r.anchors {
		if anchor.Pieces > 0 {
			recordings++
		}
		if anchor.Pieces == 0 || anchor.Gaps > 0 || (isOver && !anchor.Last) {
			incomplete++
		}
	}
	for _, owed := range r.owed {
		if isOver {
			incomplete += max(0, owed)
		}
	}
	return recordings, incomplete + r.missing
}
