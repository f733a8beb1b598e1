package summary

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// recorded tracks the recordings that hosts reported for one grant or break-glass session.
type recorded struct {
	sudo, logins bool // which sessions should have a recording
	missing      int  // how many pieces of information the host said it lacked when a break-glass session ended

	// The map keys include the host, so that one host's reports cannot affect another's entries.
	anchors map[onHost]statement.Anchor // the latest reported chunk count and hash of each recording
	// Owed counts the sessions that still lack a recording, by session name. It is a count because a host may reuse a
	// name.
	owed map[onHost]int
}

// onHost is a recording ID or a session name, qualified by its host.
type onHost struct {
	host statement.HostName
	name string
}

func (r *recorded) expect(g broker.Grant) {
	r.sudo = g.Record != policy.RecordNone
	// If the role permits port forwarding, do not expect a recording of every login. A login that only forwards ports
	// is not recorded.
	r.logins = r.sudo && !slices.Contains(g.Permit, policy.PortForwarding)
}

func (r *recorded) add(host statement.HostName, report statement.Report) {
	isOwed := report.What == statement.SessionOpened && (r.logins || (r.sudo && report.Service != "sshd"))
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

// count returns the number of recordings with at least one chunk, and the number that are incomplete because they are
// empty or have gaps. Once the access is over, unfinished recordings and sessions without a recording also count as
// incomplete.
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
