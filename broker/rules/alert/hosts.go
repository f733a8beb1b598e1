package alert

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// host is what the rules remember about one host, mostly from its latest reports.
type host struct {
	Enrolled uint64            `json:",omitzero"`  // the audit log index of the enrolment
	Rekeyed  uint64            `json:",omitzero"`  // the index of the last enrolment that replaced its identity
	Labels   map[string]string `json:",omitempty"` // the labels in the enrolment token
	Reported statement.Time
	Happened statement.Time     `json:",omitzero"` // the time in the last report, by the host's clock
	Silent   bool               `json:",omitzero"` // the host_silent alert has been raised
	Pool     statement.PoolName `json:",omitzero"`
	Dropped  statement.Time     `json:",omitzero"` // when the host was dropped from its pool; 0 once it returns
	Skewed   bool               `json:",omitzero"` // the clock_skew alert has been raised
	// The host's next report may skip sequence numbers without raising an alert. This is set after a restore from
	// backup, and in the cases that mayBeForgotten describes.
	Restored   bool     `json:",omitzero"`
	Enforcing  bool     `json:",omitzero"`
	Listed     bool     `json:",omitzero"`  // the host has reported which privileges exist there without a grant
	Privileges []uint64 `json:",omitempty"` // hashes of the standing privileges
	Findings   []uint64 `json:",omitempty"` // hashes of the findings; see identityOf
	HostKeys   []uint64 `json:",omitempty"` // hashes of the SSH host keys
	Drill      drill    `json:",omitzero"`

	// Until when accepting a finding raises no alert, by the hash of the finding's name; see accepted.go.
	Acceptable map[uint64]statement.Time `json:",omitempty"`

	Former []summary.FormerLabels `json:",omitempty"`
}

func (h *host) enrolment() summary.Enrolment {
	return summary.Enrolment{Index: h.Enrolled, Rekeyed: h.Rekeyed, Labels: h.Labels, Pool: h.Pool, Former: h.Former}
}

// EnrolmentOf returns a host's latest enrolment, with its labels under the current policy. It returns the zero value
// for an unknown host.
func (d *Detector) EnrolmentOf(name statement.HostName) summary.Enrolment {
	if h := d.Hosts[name]; h != nil {
		return h.enrolment().Under(name, d.doc)
	}
	return summary.Enrolment{}
}

var breakglassTexts = map[string]string{
	summary.ByBreakglass: "a break-glass session began on %s: %s",
	summary.ByConsole:    "root logged in at the console of %s: %s",
	summary.ByGap:        "%s has a gap in its log of break-glass and console sessions: %s",
}

// observeRestore lets each host's next report skip sequence numbers after the brokers were restored from a backup.
// Every backup lacks the latest reports, so every host would otherwise raise a reports_missing alert.
func (d *Detector) observeRestore(at statement.Time) {
	d.LastRestore = at
	for _, h := range d.Hosts {
		h.Restored = true
	}
}

// mayBeForgotten reports whether an enrolling machine may have sent reports that the brokers no longer know of. Its
// next report would then seem to skip sequence numbers.
//
// There are two cases. The machine was first admitted before the last restore from backup. Or it is a pool host that is
// old enough to have been away for longer than brokers remember.
func (d *Detector) mayBeForgotten(token statement.HostToken) bool {
	return token.AdmittedAt() < d.LastRestore || (token.Pool != "" && d.Now.Sub(token.AdmittedAt()) > statement.MaxPoolToken)
}

func (d *Detector) observeReport(e *event.HostReported, row summary.Event) {
	h := lists.GetOrAdd(d.Hosts, e.Host)
	report := row.Report()
	if e.Missed > 0 && !h.Restored {
		d.observeGap(e, min(cmp.Or(h.Happened, h.Reported), h.Reported))
	}

	h.Reported = e.At
	h.Happened = report.At
	h.Silent = false
	h.Restored = false

	about := Alert{Host: e.Host, Next: "on the host: pim-hostd doctor"}
	d.checkClock(h, about, report)
	switch report.What {
	case statement.HostReady:
		d.noteAcceptable(h, report.Items)
		d.observeFindings(h, about, report)
		if report.Mode == statement.Observing && h.Enforcing {
			d.occurredOnHost(policy.HostObserving, coinciding(), about,
				"%s stopped enforcing grants and is now in observe mode", e.Host)
		}
		h.Enforcing = report.Mode == statement.Enforcing
	case statement.HostPrivileges:
		d.comparePrivileges(h, e.Host, report.Items)
	case statement.ResidueFound:
		d.observeLeftovers(e, about, row, report)
	case statement.HostEntered:
		d.observeBreakglass(h, about, e, report)
	case statement.HostLeft:
		d.observeLeft(summary.BreakglassID(report.Session, e.Host))
	case statement.HostDrilled:
		d.observeDrilled(h, about, report.Items)
		d.countDrill(e.Host, report)
	case statement.SessionRecorded, statement.CommandRan, statement.ReportsBatched:
		for _, one := range report.Each() {
			if one.What == statement.SessionRecorded {
				d.observeAnchor(one, about, row)
			} else if summary.IsApprovedRun(one) {
				d.observeStart(e.Host, row.Request)
			}
		}
	case statement.HostKeysChanged:
		d.observeHostKeys(e.Host, report.HostKeys)
	case statement.LogRefused:
		about.Next = "pim-ssh audit verify"
		d.occurredOnHost(policy.RecordContradicted, coinciding(), about,
			"a broker showed %s an audit log that contradicts an earlier one: %s", e.Host, report.Why)
	}
}

// observeGap raises an alert when a host's reports skip sequence numbers, which means that reports made after the given
// time are lost.
//
// The alert cannot say how many are lost. A host may skip just one number after dropping many reports, and skips many
// numbers when it does not know how many reports it lost.
func (d *Detector) observeGap(e *event.HostReported, since statement.Time) {
	about := Alert{Host: e.Host, Next: fmt.Sprintf("look for logins and sudo commands that the audit log lacks; on the "+
		"host: journalctl -u pim-hostd --since '%s'", since.Std().Format(time.DateTime+" MST"))}
	what := "host reports are missing: %s made reports after %s that never reached the brokers"
	isUnclean := e.Missed >= statement.UnknownReports
	if isUnclean {
		what = "%s stopped uncleanly, as in a power cut, or was restored from a snapshot: its reports from after %s may be lost"
	}
	d.occurredOnHost(policy.ReportsMissing, coinciding(isUnclean), about, what, e.Host, since)
}

// observeRemoval raises an alert when an enforcing host is removed. A removal takes only one operator's key, yet it
// locks the host's users out, stops the host's reports and frees its name for another machine.
func (d *Detector) observeRemoval(e *event.HostRemoved) {
	if h := d.Hosts[e.Host]; h != nil && h.Enforcing && h.Dropped == 0 && d.isQuiet() {
		about := Alert{Host: e.Host, Actors: []statement.Person{e.Person},
			Next: "if the machine is still in use, enrol it again: pim-ssh host add " + string(e.Host)}
		d.occurredOnHost(policy.HostRemoved, coinciding(e.Person), about,
			"%s removed %s while it was enforcing, so it refuses all grants and sends no more reports: %s", e.Person, e.Host,
			summary.Body[statement.Removal](e.Proof).Why)
	}
	delete(d.Hosts, e.Host)
}

// checkClock raises an alert if a host's clock is wrong. A fast clock shows as a report that is dated in the future. A
// slow clock cannot be detected from the date, because the report may just have been delayed. It is detected only when
// the host itself reports the clock difference.
func (d *Detector) checkClock(h *host, about Alert, report statement.Report) {
	skew := max(0, report.Created.Sub(d.Now))
	if said, found := report.ClockSkew(); found {
		skew = said
	}
	skewed := max(skew, -skew) >= d.duration(policy.ClockSkew)
	if skewed && !h.Skewed {
		about.Next = "on the host and on the brokers: timedatectl"
		d.occurredOnHost(policy.ClockSkew, coinciding(skew > 0), about,
			"the clock of %s differs from the brokers' clock by %+d s", about.Host, skew)
	}
	h.Skewed = skewed || (h.Skewed && report.What != statement.HostReady)
}

func (d *Detector) comparePrivileges(h *host, name statement.HostName, items []string) {
	var hashes []uint64
	var appeared []string
	for _, privilege := range hostprivileges.Effective(items) {
		hashes = append(hashes, shortHash(string(privilege)))
		if h.Listed && !h.hasPrivilege(privilege) && !d.onlyAccepts(h, privilege) {
			appeared = append(appeared, privilege)
		}
	}

	if len(appeared) > 0 {
		d.occurredOnHost(policy.StandingPrivilege, identical(appeared), Alert{Host: name, Next: "pim-ssh audit standing"},
			"standing privileges (access without a grant) on %s: %d, of which %d new: %s", name, len(hashes), len(appeared),
			hostprivileges.Readable(summary.Some(hostprivileges.WorstFirst(appeared), "; ")))
	}

	h.Listed = true
	h.Privileges = hashes
}

func (h *host) hasPrivilege(line string) bool { return slices.Contains(h.Privileges, shortHash(line)) }

func shortHash(text string) uint64 {
	hash := statement.HashOf([]byte(text))
	return binary.BigEndian.Uint64(hash[:])
}
