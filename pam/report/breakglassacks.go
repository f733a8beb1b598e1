package report

import (
	"errors"
	"strings"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

// A report can be lost after it was queued: with a reboot, with the identity that signed it, or because a broker refuses
// it. So the watcher never remembers that it has reported an entry. It looks up which reports wait in the spool and which
// brokers have acknowledged, and makes every other one again.

// delivery is how far a report has come.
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

// trackedReports is the reports in the spool that may be about entries, by the name of their file or their position in
// the audit log.
type trackedReports map[any]trackedReport

// track reads the reports again that have changed. It reads the waiting ones first, because the follower saves an
// acknowledgement before the report leaves the queue.
func (o *outbox) track(before trackedReports) (trackedReports, error) {
	all := trackedReports{}
	add := func(key any, d delivery, read func() (statement.Report, error)) {
		if r, known := before[key]; known {
			all[key] = r
		} else if r, err := read(); err == nil { // a damaged one is made again
			all[key] = trackedReport{r.What, r.Session, r.At, r.Account, d}
		}
	}
	o.filesMu.Lock()
	names, err := o.spool.List(storage.ReportDir)
	for _, name := range names {
		if f := file(name); f.has(markUrgent) && !f.isPlaceholder() {
			add(name, waiting, func() (statement.Report, error) { return o.read(name) })
		}
	}
	o.filesMu.Unlock()
	positions, unlisted := o.spool.ListSubmitted()
	for _, at := range positions {
		add(at, acknowledged, func() (statement.Report, error) { return o.spool.ReadSubmitted(at) })
	}
	return all, errors.Join(err, unlisted)
}

// deliveryOf returns how far the reports of one kind and session have come. If at is not zero, they must have that time:
// drills have no session, and a number is used again after a reboot that lost its file.
func (all trackedReports) deliveryOf(what statement.ReportWhat, session string, at statement.Time) (d delivery) {
	for _, r := range all {
		if r.what == what && r.session == session && (at == 0 || r.at == at) {
			d = max(d, r.delivery)
		}
	}
	return d
}

// awaitsEnd reports whether brokers expect the end of an entry. They do not for a drill or a gap, unless they were told of
// the session before its file was removed.
func (all trackedReports) awaitsEnd(start statement.Report) bool {
	for _, r := range all {
		if r.what == statement.HostEntered && r.session == start.Session && r.account != "" {
			return true
		}
	}
	return start.Account != ""
}

// lastAcknowledged returns the highest number of an entry that brokers have acknowledged.
func (all trackedReports) lastAcknowledged() (last uint64) {
	for _, r := range all {
		if r.what == statement.HostEntered && r.delivery == acknowledged {
			last = max(last, counter([]byte(strings.TrimPrefix(r.session, "e-"))))
		}
	}
	return last
}
