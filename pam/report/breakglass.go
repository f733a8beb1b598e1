package report

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// A shell script (enter.sh) writes a file for each entry by break-glass or at the console, without the agent. The
// agent reports each entry once, each end once, and each number that has no file.

// entryWatcher reports entries without a grant.
type entryWatcher struct {
	Config
	out   *outbox
	agent Agent
	// refused is Reporter.Refused.
	refused func(service string, account statement.Account, grant broker.Stem, why string)
}

// entryProgress is which entries were reported.
type entryProgress struct {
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

// run looks for new entries and reports them until ctx ends. It reports nothing while the rules by which brokers
// decide are older than entryRules.
func (w *entryWatcher) run(ctx context.Context) {
	if w.Entries.Spool == "" {
		return
	}
	var before entryProgress
	data, err := w.Spool.Read(storage.EntriesFile)
	if err == nil {
		err = statement.DecodeStrict(data, &before)
	}
	known := err == nil
	for poll := 0; ctx.Err() == nil; poll++ {
		if poll%refusedEvery == 0 {
			w.reportRefusedCustodians(ctx)
		}
		if w.Host.BrokerRules() >= entryRules {
			now := w.reportNew(before, known)
			if !known || now.Last != before.Last || !slices.Equal(now.Open, before.Open) {
				w.saveProgress(now)
			}
			before, known = now, true
		}
		select {
		case <-ctx.Done():
		case <-w.Clock.Tick(pollPause):
		}
	}
}

// reportRefusedCustodians reports logins to breakglass that sshd refused: one of them may be an attempt with a stolen
// key.
func (w *entryWatcher) reportRefusedCustodians(ctx context.Context) {
	if w.RefusedCustodians == nil || w.agent.Policy().Breakglass == nil {
		return
	}
	all, err := w.RefusedCustodians(ctx)
	if err != nil && ctx.Err() == nil && !w.out.logged.Recently("refused custodians\x00"+err.Error(), clock.LogPause) {
		w.Log.Error("cannot read sshd's journal; refused break-glass logins are not reported", "error", err)
	}
	for _, why := range all {
		w.Log.Warn("refused", "service", "sshd", "account", policy.BreakglassAccount, "why", why)
		w.refused("sshd", policy.BreakglassAccount, "", text.Shorten(why, statement.MaxReason))
	}
}

// saveProgress writes the progress to disk, after the reports are in the spool.
func (w *entryWatcher) saveProgress(p entryProgress) {
	w.out.Flush()
	if err := w.Spool.PutJSON(p, storage.EntriesFile); err != nil {
		w.Log.Error("cannot save which break-glass and console sessions were reported; they are reported again after "+
			"a restart", "error", err)
	}
}

// reportNew reports what is new, and returns the new progress. If the numbers went back or the counter is
// missing, somebody removed files: that is reported under a number of its own.
func (w *entryWatcher) reportNew(p entryProgress, known bool) entryProgress {
	last, counted := w.Entries.last()
	var taken uint64
	if !counted || last < p.Last {
		last = max(last, p.Last)
		if known {
			last++
			taken = last
		}
		if err := w.Entries.writeLast(last); err != nil {
			if w.out.logged.Recently("entries\x00uncounted", time.Hour) {
				return p // it was reported, and would be reported again at each poll
			}
			w.Log.Error("cannot save the number of the last break-glass or console session", "error", err)
		}
	}
	for end := min(last, p.Last+maxAtOnce); p.Last < end; {
		p.Last++
		if p.Last == taken {
			w.reportGap(taken, "files of break-glass or console sessions were removed; the remaining ones are in "+w.Entries.Spool)
		} else if w.reportEntry(p.Last) {
			p.Open = append(slices.Clone(p.Open), p.Last)
		}
	}
	p.Open = slices.DeleteFunc(slices.Clone(p.Open), w.reportEnd)
	return p
}

// reportEntry reports an entry, and returns whether its end is still to be reported.
func (w *entryWatcher) reportEntry(number uint64) bool {
	e, err := w.Entries.readEntry(number)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		w.reportGap(number, "its file was removed")
		return false
	case err != nil:
		w.reportGap(number, "its file cannot be read: "+err.Error())
		return false
	}
	report := statement.Report{What: statement.HostEntered, Service: e.service, Account: e.account,
		Session: entryName(number), At: min(e.at, w.Clock.Now()), Items: e.items}
	if e.service == drillService {
		report.What, report.Session = statement.HostDrilled, ""
	}
	if err := w.checkReport(report); err != nil { // the person who entered is root, and may have changed the file
		w.reportGap(number, "its file is not valid: "+err.Error())
		return false
	}
	w.out.Put(report)
	return report.What == statement.HostEntered
}

// checkReport returns an error if brokers would refuse a report. Such a report is not even stored.
func (w *entryWatcher) checkReport(report statement.Report) error {
	head, err := w.Host.NewHead(statement.KindReport, reportLife)
	if err != nil {
		return err
	}
	report.Head, report.Sequence = head, 1
	_, err = statement.Encode(report)
	return err
}

func entryName(number uint64) string { return fmt.Sprintf("e-%d", number) }

func (w *entryWatcher) reportGap(number uint64, why string) {
	w.Log.Error("THE FILE OF A BREAK-GLASS OR CONSOLE SESSION IS MISSING OR DAMAGED", "entry", entryName(number), "why", why)
	missing := statement.ItemMissing + text.Shorten(why, statement.MaxItem-len(statement.ItemMissing))
	w.out.Put(statement.Report{What: statement.HostEntered, Service: drillService, Session: entryName(number),
		At: w.Clock.Now(), Items: []string{missing}})
}

// reportEnd reports the end of an entry with what sudo recorded, if the entry has ended. It returns whether it
// has.
func (w *entryWatcher) reportEnd(number uint64) bool {
	e, err := w.Entries.readEntry(number)
	if err != nil {
		e = entry{service: "sshd", account: policy.BreakglassAccount, boot: w.BootID}
	}
	left, over := w.Entries.end(number, e, w.BootID)
	if w.Entries.Logs != nil && e.service == "sshd" {
		var dirs []string
		if err == nil {
			dirs, _ = w.Entries.recordingDirs(e.lastRecording, left.lastRecording) // the end's report says what is missing
		}
		w.Entries.Logs(number, dirs, over)
	}
	if !over {
		return false
	}
	now := w.Clock.Now()
	report := statement.Report{What: statement.HostLeft, Service: e.service, Account: e.account,
		Session: entryName(number), At: min(cmp.Or(left.at, now), now)}
	switch {
	case err != nil:
		report.Items = []string{statement.ItemMissing + "its file was removed during the session"}
	case e.service == "sshd":
		report.Items = w.Entries.recordings(e.lastRecording, left.lastRecording)
	}
	if w.checkReport(report) != nil {
		report.Service, report.Account, report.At = "sshd", policy.BreakglassAccount, now
		report.Items = []string{statement.ItemMissing + "its file, or sudo's recording, was changed during the session"}
	}
	w.out.Put(report)
	return true
}
