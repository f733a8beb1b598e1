package summary

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// recorded is what hosts reported of the recordings of one grant or entry.
type recorded struct {
	sudo, logins bool // which sessions should have a recording
	missing      int  // what the end of an entry names as missing

	// The keys keep one host from speaking for another.
	anchors map[onHost]statement.Anchor // the latest of each recording
	owed    map[onHost]int              // sessions of a name, less their recordings: a host may use a name again
}

// onHost is the id of a recording, or the name of a session.
type onHost struct {
	host statement.HostName
	name string
}

func (r *recorded) expect(g broker.Grant) {
	r.sudo = g.Record != policy.RecordNone
	r.logins = r.sudo && !slices.Contains(g.Permit, policy.PortForwarding) // a login that only forwards has none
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

// count returns how many recordings have a piece, and how many have a gap or no piece. Once the access is over, those
// without an end are incomplete too, and so are the sessions without any.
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
