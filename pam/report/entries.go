package report

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/spool"
)

// A shell script (enter.sh) records each entry by break-glass or at the console, without the agent. The agent reports
// each entry once, each end once, and each number that has no file.

// EntryReporter reports entries without a grant to the brokers. All fields are needed but for RefusedCustodians.
type EntryReporter struct {
	Files   EntryFiles
	Spool   *spool.Spool
	Reports *Reporter
	Host    Host
	Clock   clock.Clock
	Log     *slog.Logger
	BootID  string
	Rules   func() int64 // the version of the rules by which brokers decide; 0 while it is not known
	// HasCustodians reports whether the policy has custodians.
	HasCustodians func() bool
	// RefusedCustodians returns the logins to breakglass that sshd refused since the last call.
	RefusedCustodians func(ctx context.Context) ([]string, error)
}

// Progress is which entries were reported.
type Progress struct {
	Last uint64   `json:"last"` // all entries up to this one were reported
	Open []uint64 `json:"open"` // those of them whose end was not reported yet
}

const (
	drillService = "pim-hostd"
	entryRules   = 5 // from this version of the rules on, brokers accept reports of entries
	pollPause    = 2 * time.Second
	maxAtOnce    = 100
	refusedEvery = 15 // refused logins are read once in so many polls, because that starts a program
)

// Run looks for new entries and reports them until ctx ends. It reports nothing while the rules by which brokers
// decide are older than entryRules.
func (r *EntryReporter) Run(ctx context.Context) {
	if r.Files.Spool == "" {
		return
	}
	var before Progress
	data, err := r.Spool.Read(spool.EntriesFile)
	if err == nil {
		err = statement.DecodeStrict(data, &before)
	}
	known := err == nil
	for look := 0; ctx.Err() == nil; look++ {
		if look%refusedEvery == 0 {
			r.reportRefusedCustodians(ctx)
		}
		if r.Rules() >= entryRules {
			now := r.ReportNewEntries(before, known)
			if !known || now.Last != before.Last || !slices.Equal(now.Open, before.Open) {
				r.writeProgress(now)
			}
			before, known = now, true
		}
		select {
		case <-ctx.Done():
		case <-r.Clock.After(pollPause):
		}
	}
}

// reportRefusedCustodians reports logins to breakglass that sshd refused: one of them may be an attempt with a stolen
// key.
func (r *EntryReporter) reportRefusedCustodians(ctx context.Context) {
	if r.RefusedCustodians == nil || !r.HasCustodians() {
		return
	}
	all, err := r.RefusedCustodians(ctx)
	if err != nil && ctx.Err() == nil && !r.Reports.SeenRecently("refused custodians\x00"+err.Error(),
		LogPause) {
		r.Log.Error("nobody knows who tried to log in as a custodian", "error", err)
	}
	for _, why := range all {
		r.Log.Warn("refused", "service", "sshd", "account", policy.BreakglassAccount, "why", why)
		r.Reports.Refused("sshd", policy.BreakglassAccount, "", text.Shorten(why, statement.MaxReason))
	}
}

// writeProgress writes the progress to disk, after the reports are in the spool.
func (r *EntryReporter) writeProgress(p Progress) {
	r.Reports.WriteQueued()
	r.Spool.Lock()
	defer r.Spool.Unlock()
	if err := r.Spool.PutJSON(p, spool.EntriesFile); err != nil {
		r.Log.Error("entries are told again after a restart", "error", err)
	}
}

// ReportNewEntries reports what is new, and returns the new progress. If the numbers went back or the counter is
// missing, somebody removed files: that is reported under a number of its own.
func (r *EntryReporter) ReportNewEntries(p Progress, known bool) Progress {
	last, counted := r.Files.Last()
	var taken uint64
	if !counted || last < p.Last {
		last = max(last, p.Last)
		if known {
			last++
			taken = last
		}
		if err := r.Files.writeLast(last); err != nil {
			if r.Reports.SeenRecently("entries\x00uncounted", RecordPause) {
				return p // it was reported, and would be reported again at each poll
			}
			r.Log.Error("entries cannot be counted", "error", err)
		}
	}
	for end := min(last, p.Last+maxAtOnce); p.Last < end; {
		p.Last++
		if p.Last == taken {
			r.reportGap(taken, "files of entries were taken away; those that are left are in "+r.Files.Spool)
		} else if r.ReportEntry(p.Last) {
			p.Open = append(slices.Clone(p.Open), p.Last)
		}
	}
	p.Open = slices.DeleteFunc(slices.Clone(p.Open), r.ReportEntryEnd)
	return p
}

// ReportEntry reports an entry, and returns whether its end is still to be reported.
func (r *EntryReporter) ReportEntry(number uint64) bool {
	e, err := r.Files.readEntry(number)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		r.reportGap(number, "its file was taken away")
		return false
	case err != nil:
		r.reportGap(number, "its file cannot be read: "+err.Error())
		return false
	}
	report := statement.Report{What: statement.HostEntered, Service: e.service, Account: e.account,
		Session: entryName(number), At: min(e.at, r.Clock.Now()), Items: e.items}
	if e.service == drillService {
		report.What, report.Session = statement.HostDrilled, ""
	}
	if err := r.CheckReport(report); err != nil { // the person who entered is root, and may have changed the file
		r.reportGap(number, "its file says what no entry is: "+err.Error())
		return false
	}
	r.Reports.Put(report)
	return report.What == statement.HostEntered
}

// CheckReport returns an error if brokers would refuse a report. Such a report is not even stored.
func (r *EntryReporter) CheckReport(report statement.Report) error {
	head, err := r.Host.NewHead(statement.KindReport, Life)
	if err != nil {
		return err
	}
	report.Head, report.Sequence = head, 1
	_, err = statement.Encode(report)
	return err
}

func entryName(number uint64) string { return fmt.Sprintf("e-%d", number) }

func (r *EntryReporter) reportGap(number uint64, why string) {
	r.Log.Error("AN ENTRY WITHOUT A GRANT IS UNKNOWN", "entry", entryName(number), "why", why)
	missing := statement.ItemMissing + text.Shorten(why, statement.MaxItem-len(statement.ItemMissing))
	r.Reports.Put(statement.Report{What: statement.HostEntered, Service: drillService, Session: entryName(number),
		At: r.Clock.Now(), Items: []string{missing}})
}

// ReportEntryEnd reports the end of an entry with what sudo recorded, if the entry has ended. It returns whether it
// has.
func (r *EntryReporter) ReportEntryEnd(number uint64) bool {
	e, err := r.Files.readEntry(number)
	if err != nil {
		e = Entry{service: "sshd", account: policy.BreakglassAccount, boot: r.BootID}
	}
	left, over := r.Files.end(number, e, r.BootID)
	if !over {
		return false
	}
	now := r.Clock.Now()
	report := statement.Report{What: statement.HostLeft, Service: e.service, Account: e.account,
		Session: entryName(number), At: min(cmp.Or(left.at, now), now)}
	switch {
	case err != nil:
		report.Items = []string{statement.ItemMissing + "its file was taken away meanwhile"}
	case e.service == "sshd":
		report.Items = r.Files.recordings(e.lastRecording, left.lastRecording)
	}
	if r.CheckReport(report) != nil {
		report.Service, report.Account, report.At = "sshd", policy.BreakglassAccount, now
		report.Items = []string{statement.ItemMissing + "its file, or what sudo recorded, was changed meanwhile"}
	}
	r.Reports.Put(report)
	return true
}
