package report

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// Break-glass and console sessions, which the code calls entries, work without the agent. A shell script (enter.sh)
// writes a consecutively numbered file for each. From these files, the agent reports the start and end of each session,
// and any file that is missing from the sequence. It repeats each report until a broker has acknowledged it.

// breakglassWatcher reports break-glass and console sessions.
type breakglassWatcher struct {
	Config
	out   *outbox
	agent Agent
	// refused reports a refused login. It is set to Reporter.Refused.
	refused func(service string, account statement.Account, grant broker.Stem, why string)

	// Disk limits the wait for writes to BreakglassFiles.Dir, so that sessions are still reported while the disk hangs.
	disk storage.Waiter

	isCaughtUp bool                             // reportNew could read the files, and nothing is left to report
	tracked    trackedReports                   // the queued and acknowledged reports, as of the last poll
	putAt      map[breakglassPart]time.Duration // boottime at which each report of an open session was last queued
}

// breakglassPart identifies the start or the end of a break-glass or console session.
type breakglassPart struct {
	number uint64
	isEnd  bool
}

// breakglassProgress tracks which break-glass and console sessions have been reported.
type breakglassProgress struct {
	Last uint64   `json:"last"` // all sessions up to this number have been seen
	Open []uint64 `json:"open"` // the numbers of the sessions whose start or end the brokers have yet to acknowledge
}

const (
	drillService = "pim-hostd"
	pollPause    = 2 * time.Second
	maxAtOnce    = 100
	repeatPause  = time.Hour // delay before a lost or refused report is repeated
	refusedEvery = 15        // the number of polls between checks for refused logins; each check starts a program
)

// run reports new break-glass and console sessions until ctx ends. It reports none while the brokers' rules version is
// older than feature.BreakglassReports, or while the host is removed.
func (w *breakglassWatcher) run(ctx context.Context) {
	if w.BreakglassFiles.Dir == "" {
		return
	}

	var saved breakglassProgress
	err := w.AgentDir.ReadJSON(&saved, storage.BreakglassFile)
	now := w.reopenIfRemoved(saved)
	isSaved := err == nil
	known := err == nil
	isIdle := false // the last poll found nothing new, and left nothing to do
	for poll := 0; ctx.Err() == nil; poll++ {
		if poll%refusedEvery == 0 {
			w.reportRefusedCustodians(ctx)
		}
		if w.BreakglassWatch.Changed() {
			w.BreakglassWatch.Add(w.BreakglassFiles.Dir, w.BreakglassFiles.Spare)
		} else if isIdle {
			clock.Await(ctx, w.Clock.Tick(pollPause))
			continue
		}

		w.isCaughtUp = false
		if w.Host.BrokerRules() >= feature.BreakglassReports && !w.Host.IsRemoved() {
			now = w.reportNew(now, known)
			known = true
		}

		// While the disk is full, enter.sh writes its session files to /run. Copy them to disk before saving the
		// progress. If a reboot lost those files, enter.sh would reuse session numbers that we have saved as already
		// reported.
		err := w.disk.Do(w.BreakglassFiles.saveSpare)
		if err == nil && known && (!isSaved || now.Last != saved.Last || !slices.Equal(now.Open, saved.Open)) {
			if err = w.AgentDir.PutJSON(now, storage.BreakglassFile); err == nil {
				saved = now
				isSaved = true
			}
		}
		if err != nil && !w.out.logged.Recently("entries\x00unsaved", time.Hour) {
			w.Log.Error("cannot save which break-glass and console sessions were reported; they may be reported again "+
				"after a reboot", "error", err)
		}

		isIdle = w.isCaughtUp && err == nil
		clock.Await(ctx, w.Clock.Tick(pollPause))
	}
}

// reportRefusedCustodians reports the logins to the break-glass account that sshd has refused. Such a login may be an
// attempt to use a key that was stolen from a custodian.
func (w *breakglassWatcher) reportRefusedCustodians(ctx context.Context) {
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

// reopenIfRemoved corrects the saved progress if an operator has removed this host. Releases up to 0.3.0 marked a
// removed host's sessions as reported, although brokers accept no reports from such a host. So it marks the sessions
// after the last one that brokers acknowledged as unreported again.
func (w *breakglassWatcher) reopenIfRemoved(p breakglassProgress) breakglassProgress {
	if !w.Host.IsRemoved() {
		return p
	}
	tracked, _ := w.out.track(nil) // an error only causes more sessions to be reported again
	p.Open = slices.Clone(p.Open)
	for number := max(tracked.lastAcknowledged(), p.Last-min(p.Last, maxAtOnce)) + 1; number <= p.Last; number++ {
		p.Open = lists.AppendNew(p.Open, number)
	}
	return p
}

// reportNew queues the missing reports of break-glass and console sessions, and returns the updated progress. A report
// is missing if it is neither queued nor acknowledged by a broker.
//
// If enter.sh's session counter is missing or has decreased, somebody has deleted files. To report that, reportNew
// increments the counter itself, and reports the new number as a session whose file is missing.
func (w *breakglassWatcher) reportNew(p breakglassProgress, known bool) breakglassProgress {
	if _, err := w.BreakglassFiles.read("last"); storage.IsShortage(err) {
		// We are out of file descriptors or memory, so wait for the next poll. If we continued, every session file
		// would be unreadable and would be reported as lost.
		return p
	}

	last, counted := w.BreakglassFiles.last()
	var taken uint64
	if !counted || last < p.Last {
		last = max(last, p.Last)
		if known {
			last++
			taken = last
		}
		if err := w.BreakglassFiles.writeLast(last, &w.disk); err != nil {
			if w.out.logged.Recently("entries\x00uncounted", time.Hour) {
				// The counter failed to save recently too, and the problem was reported then. Stop here, or we would
				// report it again at every poll.
				return p
			}
			w.Log.Error("cannot save the number of the last break-glass or console session", "error", err)
		}
	}

	p.Open = slices.Clone(p.Open)
	for end := min(last, p.Last+maxAtOnce); p.Last < end; {
		p.Last++
		p.Open = append(p.Open, p.Last)
		if p.Last == taken {
			w.put(w.gapReport(taken, "files of break-glass or console sessions were removed; the remaining ones are in "+w.BreakglassFiles.Dir))
			w.out.Flush()
		}
	}
	if len(p.Open) == 0 {
		w.isCaughtUp = counted
		return p
	}

	if w.out.hasQueued() { // Flush first: outbox.track sees only saved reports, and a killed agent may have left some unsaved.
		w.out.Flush()
	}
	var err error
	if w.tracked, err = w.out.track(w.tracked); err != nil && !w.out.logged.Recently("entries\x00untracked", time.Hour) {
		w.Log.Error("cannot list the reports of break-glass and console sessions; some may be sent twice", "error", err)
	}

	p.Open = slices.DeleteFunc(p.Open, w.reportBreakglass)
	if w.out.hasQueued() {
		w.out.Flush()
	}
	return p
}

// reportBreakglass reports the start and the end of a session unless that was done already. It returns whether the brokers
// have acknowledged all of the session's reports.
func (w *breakglassWatcher) reportBreakglass(number uint64) bool {
	start, at := w.startReport(number)
	started := w.tracked.deliveryOf(start.What, start.Session, at)
	if started == unreported && w.isDue(breakglassPart{number, false}) {
		w.put(start)
		w.putAt[breakglassPart{number, false}] = w.Clock.Boot()
		delete(w.putAt, breakglassPart{number, true})
	}

	ended := acknowledged
	if w.tracked.awaitsEnd(start) {
		ended = w.tracked.deliveryOf(statement.HostLeft, start.Session, 0)
		// If the start has to be reported again, report the end again too. Brokers ignore the end of a session if it
		// arrives before the start.
		if (ended == unreported || started == unreported) && w.isDue(breakglassPart{number, true}) {
			if end, isOver := w.endReport(number); isOver {
				w.put(end)
				w.putAt[breakglassPart{number, true}] = w.Clock.Boot()
			}
		}
	}

	if min(started, ended) < acknowledged {
		return false
	}
	maps.DeleteFunc(w.putAt, func(part breakglassPart, _ time.Duration) bool { return part.number == number })
	return true
}

func (w *breakglassWatcher) isDue(part breakglassPart) bool {
	at, wasPut := w.putAt[part]
	return !wasPut || w.Clock.Boot()-at >= repeatPause
}

func (w *breakglassWatcher) put(r statement.Report) {
	if r.What == statement.HostEntered && r.Account == "" {
		w.Log.Error("THE FILE OF A BREAK-GLASS OR CONSOLE SESSION IS MISSING OR DAMAGED", "entry", r.Session,
			"why", strings.TrimPrefix(r.Items[0], statement.ItemMissing))
	}
	w.out.Put(r)
}

// startReport returns the report of a session's start. If the session's file is missing or invalid, the report says so
// instead.
//
// The result "at" is the start time from the file. The caller uses it to check whether the same report is already
// queued. It is zero if the report carries the current time instead, which changes with every call and so cannot be
// compared.
func (w *breakglassWatcher) startReport(number uint64) (_ statement.Report, at statement.Time) {
	e, err := w.BreakglassFiles.readBreakglassSession(number)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return w.gapReport(number, "its file was removed"), 0
	case errors.Is(err, errEmptyBreakglass):
		return w.gapReport(number, err.Error()), 0
	case err != nil:
		return w.gapReport(number, "its file cannot be read: "+err.Error()), 0
	}

	report := statement.Report{What: statement.HostEntered, Service: e.service, Account: e.account,
		Session: breakglassName(number), At: min(e.at, w.Clock.Now()), Items: e.items}
	if e.service == drillService {
		report.What = statement.HostDrilled
		report.Session = ""
	}
	if err := w.checkReport(report); err != nil { // the session's user is root and may have changed the file
		return w.gapReport(number, "its file is not valid: "+err.Error()), 0
	}
	// If the file's time is in the future, report.At was set to the current time above. Return zero then, so that the
	// caller does not compare times. A break-glass drill is the exception, because it has no session name and only its
	// time can identify it.
	if report.At != e.at && report.What != statement.HostDrilled {
		return report, 0
	}
	return report, e.at
}

// checkReport returns an error if brokers would refuse a report. Such a report is not even stored.
func (w *breakglassWatcher) checkReport(report statement.Report) error {
	head, err := w.Host.NewHead(statement.KindReport, reportLife)
	if err != nil {
		return err
	}
	report.Head = head
	report.Sequence = 1
	_, err = statement.Encode(report)
	return err
}

func breakglassName(number uint64) string { return fmt.Sprintf("e-%d", number) }

func (w *breakglassWatcher) gapReport(number uint64, why string) statement.Report {
	missing := statement.ItemMissing + text.Shorten(text.Printable(why), statement.MaxItem-len(statement.ItemMissing))
	return statement.Report{What: statement.HostEntered, Service: drillService, Session: breakglassName(number),
		At: w.Clock.Now(), Items: []string{missing}}
}

// endReport returns the report of a session's end, which lists sudo's recordings, if the session has ended.
func (w *breakglassWatcher) endReport(number uint64) (_ statement.Report, isOver bool) {
	e, err := w.BreakglassFiles.readBreakglassSession(number)
	if err != nil {
		e = breakglassSession{service: "sshd", account: policy.BreakglassAccount, boot: w.BootID}
	}
	left, over := w.BreakglassFiles.end(number, e, w.BootID)
	if w.BreakglassFiles.Logs != nil && e.service == "sshd" {
		var dirs []string
		if err == nil {
			// Ignore the error here. Missing recordings are listed in the report of the session's end, below.
			dirs, _ = w.BreakglassFiles.recordingDirs(e.lastRecording, left.lastRecording)
		}
		w.BreakglassFiles.Logs(number, dirs, over)
	}
	if !over {
		return statement.Report{}, false
	}

	now := w.Clock.Now()
	report := statement.Report{What: statement.HostLeft, Service: e.service, Account: e.account,
		Session: breakglassName(number), At: min(cmp.Or(left.at, now), now)}
	switch {
	case err != nil:
		report.Items = []string{statement.ItemMissing + "its file was removed during the session"}
	case e.service == "sshd":
		report.Items = w.BreakglassFiles.recordings(e.lastRecording, left.lastRecording)
	}
	if w.checkReport(report) != nil {
		report.Service = "sshd"
		report.Account = policy.BreakglassAccount
		report.At = now
		report.Items = []string{statement.ItemMissing + "its file, or sudo's recording, was changed during the session"}
	}
	return report, true
}
