package report

import (
	"errors"
	"strings"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// Queuing a report does not guarantee its delivery. It can be lost in a reboot or when the host's identity changes, or
// a broker can refuse it. So breakglassWatcher does not rely on having queued a report earlier. It checks which reports
// are currently queued or acknowledged, and creates the missing reports again.

// delivery is a report's delivery status.
type delivery int

const (
	unreported delivery = iota
	waiting
	acknowledged
)

// trackedReport identifies a report that is either in the queue or already acknowledged by a broker.
type trackedReport struct {
	what     statement.ReportWhat
	session  string
	at       statement.Time
	account  statement.Account
	delivery delivery
}

// trackedReports holds the queued and acknowledged reports that may be about break-glass or console sessions. A queued
// report is keyed by its file name (a string), and an acknowledged report by its storage.LogPosition.
type trackedReports map[any]trackedReport

// track returns the reports that are queued, and those that brokers have acknowledged. Pass in the previous result, so
// that known files are not read again.
//
// It lists the queue before the acknowledged reports. A report is saved as acknowledged before it leaves the queue, so
// one that moves meanwhile appears in at least one of the lists.
func (o *outbox) track(before trackedReports) (trackedReports, error) {
	all := trackedReports{}
	add := func(key any, d delivery, read func() (statement.Report, error)) {
		if r, known := before[key]; known {
			all[key] = r
		} else if r, err := read(); err == nil { // leave out an unreadable report, so that it is created again
			all[key] = trackedReport{r.What, r.Session, r.At, r.Account, d}
		}
	}

	o.filesMu.Lock()
	names, err := o.agentDir.List(storage.ReportDir)
	for _, name := range names {
		if f := file(name); f.has(markUrgent) && !f.isPlaceholder() {
			add(name, waiting, func() (statement.Report, error) { return o.read(name) })
		}
	}
	o.filesMu.Unlock()

	positions, unlisted := o.agentDir.ListSubmitted()
	for _, at := range positions {
		add(at, acknowledged, func() (statement.Report, error) { return o.agentDir.ReadSubmitted(at) })
	}
	return all, errors.Join(err, unlisted)
}

// deliveryOf returns whether a session's report of the given kind is unreported, queued or acknowledged. If several
// reports match, acknowledged wins over queued.
//
// Unless "at" is zero, the report's time must equal it, because the session name does not always identify a report.
// Break-glass drills have no session name, and a session's number is reused if its file was lost in a reboot.
func (all trackedReports) deliveryOf(what statement.ReportWhat, session string, at statement.Time) (d delivery) {
	for _, r := range all {
		if r.what == what && r.session == session && (at == 0 || r.at == at) {
			d = max(d, r.delivery)
		}
	}
	return d
}

// awaitsEnd reports whether the end of a session must be reported. Brokers expect that only if the report of the
// session's start names an account.
//
// The start report names no account for a drill, or if the session's file is missing. But a report with an account may
// have been queued before the file was deleted, so the earlier reports are checked too.
func (all trackedReports) awaitsEnd(start statement.Report) bool {
	for _, r := range all {
		if r.what == statement.HostEntered && r.session == start.Session && r.account != "" {
			return true
		}
	}
	return start.Account != ""
}

// lastAcknowledged returns the highest session number that the brokers have acknowledged.
func (all trackedReports) lastAcknowledged() (last uint64) {
	for _, r := range all {
		if r.what == statement.HostEntered && r.delivery == acknowledged {
			last = max(last, counter([]byte(strings.TrimPrefix(r.session, "e-"))))
		}
	}
	return last
}
