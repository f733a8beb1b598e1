package report

import (
	"errors"
	"strings"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// A queued report can still be lost: in a reboot, when the host's identity changes, or because a broker refuses it. So
// the watcher does not remember which sessions it has reported. It looks up which reports are queued or acknowledged,
// and creates all others again.

// delivery is a report's delivery status.
type delivery int

const (
	unreported delivery = iota
	waiting
	acknowledged
)

// trackedReport is a report that waits or was acknowledged.
type trackedReport struct {
	what     statement.ReportWhat
	session  string
	at       statement.Time
	account  statement.Account
	delivery delivery
}

// trackedReports holds the stored reports that may concern break-glass or console sessions. The key is the file name of
// a queued report, or the audit log position of an acknowledged one.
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
		} else if r, err := read(); err == nil { // skip a damaged report, so its session is reported again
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
// reports match, the one that got furthest decides.
//
// A non-zero time must match too, because the session name is not always enough. Drills have no name, and a session's
// number is reused if a reboot lost its file.
func (all trackedReports) deliveryOf(what statement.ReportWhat, session string, at statement.Time) (d delivery) {
	for _, r := range all {
		if r.what == what && r.session == session && (at == 0 || r.at == at) {
			d = max(d, r.delivery)
		}
	}
	return d
}

// awaitsEnd reports whether the brokers expect a report of the session's end. They do if they get a normal start
// report, which names an account. The report of a drill or of a missing session file names none, but a normal report
// may have been queued before the file was removed.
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
