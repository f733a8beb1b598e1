package report

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/sessions"
	"pim-ssh/pam/sudoers"
)

// SudoRuns matches what sudo logged with the sessions that the agent started, and reports the command line of each
// sudo run.
//
// sudo's log names no process. An entry belongs to a session with the same caller and account that was asked for before
// the entry was written, and whose sudo has the entry's words at the end of its own command line. For sudo -i and -s
// the words differ, and time alone decides. Only runs by one person as one account can be confused. They are under the
// same grants, and each entry is reported once, in the order in which the sessions were asked for.
type SudoRuns struct {
	reports *Reporter
	clock   clock.Clock
	journal *slog.Logger
	grantOf func(account string) (broker.Stem, bool)
	Log     sudoers.Log

	mu       sync.Mutex
	sessions []sessions.Session // sudo sessions without a log entry yet, sorted by Asked

	lines []entryLine  // entries without a session yet; only Run uses them
	runs  []matchedRun // the last maxRuns; only Run uses them
	taken bool         // Log.Taken is kept until the last of lines is reported; only Run uses it
}

// entryLine is an entry of sudo's log that waits for its session.
type entryLine struct {
	sudoers.LogEntry
	read time.Duration // boottime
}

// matchedRun is an entry with its session, in which its sub-commands run too.
type matchedRun struct {
	entry   sudoers.LogEntry
	session sessions.Session
}

const maxRuns = 256

// How long entries and sessions wait for each other.
const (
	// minWait is how old an entry must be before it is matched. sudo writes it before the command starts, so an entry
	// that is matched at once could take the session of another run. The entry that was logged first takes the
	// session that asked first: that matches as many as possible.
	minWait = 2 * time.Second
	// maxWait is how long an entry waits for its session; nothing more is read from the log meanwhile. A session
	// waits longer for its entry.
	maxWait        = 5 * time.Second
	MaxSessionWait = 4 * maxWait
	// clockSlack is how much sudo's and the agent's readings of the clock may differ. lateSlack is how long after its
	// entry sudo may ask in open_session, when the account phase had no room for the session.
	clockSlack = 10 * time.Millisecond
	lateSlack  = time.Second
	// maxSessions is how many sessions may wait for their entry.
	maxSessions = 8192
)

// NewSudoRuns makes the matcher for a log of sudo's. grantOf returns the grant under which an account may run sudo.
func NewSudoRuns(log sudoers.Log, reports *Reporter, now clock.Clock, journal *slog.Logger,
	grantOf func(account string) (broker.Stem, bool)) *SudoRuns {
	return &SudoRuns{Log: log, reports: reports, clock: now, journal: journal, grantOf: grantOf}
}

// SessionStarted notes a session of sudo. Its command line is in the log already, or will be when the log is read
// next.
func (r *SudoRuns) SessionStarted(s sessions.Session) {
	if s.Service == "sshd" || r.Log.Path == "" {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.sessions) < maxSessions {
		at, _ := slices.BinarySearchFunc(r.sessions, s, func(a, b sessions.Session) int {
			return cmp.Compare(a.Asked, b.Asked)
		})
		r.sessions = slices.Insert(r.sessions, at, s)
	}
}

// Run reads sudo's log once a second until ctx ends, and once more then.
func (r *SudoRuns) Run(ctx context.Context) {
	for r.Log.Path != "" {
		r.Poll()
		select {
		case <-ctx.Done():
			r.Poll()
			return
		case <-r.clock.After(BatchPause):
		}
	}
}

// Poll reads new entries and reports what it can match. It removes them from the log only after their reports are in
// the spool.
func (r *SudoRuns) Poll() {
	now := r.clock.Boot()
	if !r.taken {
		r.read(now)
	}
	r.match(now)
	if !r.taken || len(r.lines) > 0 {
		return
	}
	r.reports.WriteQueued()
	if err := r.Log.RemoveTaken(); err != nil {
		r.journal.Error("sudo's log is told again after a restart", "error", err)
	}
	r.taken = false
}

func (r *SudoRuns) read(now time.Duration) {
	text, lost, err := r.Log.Take()
	if err == nil && lost > 0 {
		err = errors.Join(r.reports.skipNumber(), // brokers see that commands are missing
			fmt.Errorf("%d bytes of it were dropped: more was written at once than is read at once", lost))
	}
	if len(text) > 0 {
		r.taken = true
		entries, torn := sudoers.ParseLog(text)
		if torn != nil {
			err = torn
		}
		for _, entry := range entries {
			r.lines = append(r.lines, entryLine{entry, now})
		}
		slices.SortStableFunc(r.lines, func(a, b entryLine) int { return a.Logged.Compare(b.Logged) })
	}
	if err != nil && !r.reports.SeenRecently("sudo's log\x00"+err.Error(), LogPause) {
		r.journal.Error("sudo's log is not read whole", "log", r.Log.Path, "error", err)
	}
}

// match reports entries with their sessions, and those entries and sessions that have waited too long.
func (r *SudoRuns) match(now time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, rule := range matchRules {
		r.lines = slices.DeleteFunc(r.lines, func(l entryLine) bool {
			return l.Accepted && now-l.read >= rule.after && r.reportMatched(l, rule.fits)
		})
	}
	r.lines = slices.DeleteFunc(r.lines, func(l entryLine) bool {
		switch {
		case !l.Accepted:
			r.reportRefusal(l)
		case now-l.read >= maxWait:
			if !r.reportSubCommand(l) {
				r.reportUnmatched(l)
			}
		default:
			return false
		}
		return true
	})
	wall := r.clock.Wall()
	r.sessions = slices.DeleteFunc(r.sessions, func(s sessions.Session) bool {
		if wall.Sub(time.Unix(0, s.Asked)) < MaxSessionWait {
			return false
		}
		r.report(s, Unlogged)
		return true
	})
}

// Unlogged replaces the command line that sudo should have logged: somebody made sudo log elsewhere, or removed the
// entry.
const Unlogged = "(sudo's log does not say what ran)"

// matchRules are tried in this order, each for all entries that have waited long enough.
var matchRules = []struct {
	after time.Duration
	fits  func(entryLine, sessions.Session) bool
}{
	{minWait, func(l entryLine, s sessions.Session) bool { return l.isTypedIn(s) && l.beganBy(s, clockSlack) }},
	// sudo 1.9.16 takes the time of its start after it has asked
	{minWait, entryLine.isTypedIn},
	{minWait, func(l entryLine, s sessions.Session) bool { return l.beganBy(s, clockSlack) }},
	{maxWait, func(l entryLine, s sessions.Session) bool { return l.beganBy(s, maxWait) }},
}

func (l entryLine) isTypedIn(s sessions.Session) bool { return strings.HasSuffix(s.Cmdline, l.Argv) }

func (l entryLine) beganBy(s sessions.Session, slack time.Duration) bool {
	return l.Started.Add(-slack).UnixNano() <= s.Asked
}

func (r *SudoRuns) reportMatched(l entryLine, fits func(entryLine, sessions.Session) bool) bool {
	i := slices.IndexFunc(r.sessions, func(s sessions.Session) bool { return l.mayBeOf(s) && fits(l, s) })
	if i >= 0 && !l.isTypedIn(r.sessions[i]) && r.reportSubCommand(l) {
		return true
	}
	if i >= 0 {
		r.report(r.sessions[i], l.Command)
		l.Argv = "" // it can be long
		r.runs = append(r.runs[len(r.runs)/maxRuns:], matchedRun{l.LogEntry, r.sessions[i]})
		r.sessions = slices.Delete(r.sessions, i, i+1)
	}
	return i >= 0
}

func (r *SudoRuns) reportSubCommand(l entryLine) bool {
	for _, run := range slices.Backward(r.runs) {
		if l.IsSubCommandOf(run.entry) {
			run.session.Opened = statement.TimeOf(l.Logged)
			r.report(run.session, l.Command)
			return true
		}
	}
	return false
}

func (l entryLine) mayBeOf(s sessions.Session) bool {
	slack := clockSlack
	if !s.Connected {
		slack = lateSlack
	}
	return string(s.Caller) == l.Caller && string(s.Account) == l.RunAs && s.Asked <= l.Logged.Add(slack).UnixNano()
}

func (r *SudoRuns) report(s sessions.Session, command string) {
	r.journal.Info("sudo ran", "session", s.Name(), "grant", s.Stem.Grant(), "account", s.Account, "by", s.Caller,
		"command", command)
	r.reports.Put(statement.Report{What: statement.CommandRan, Grant: string(s.Stem.Grant()), Session: s.Name(),
		Service: s.Service, Account: s.Account,
		At: s.Opened, Command: command})
}

// reportUnmatched reports an entry without a session: an earlier agent started the session, or the run belongs to no
// grant.
func (r *SudoRuns) reportUnmatched(l entryLine) {
	stem, found := r.grantOf(l.Caller)
	as, err := statement.ParseAccount(l.RunAs)
	if !found || err != nil {
		r.journal.Warn("sudo logged a run that belongs to no grant", "account", l.Caller, "as", l.RunAs, "command",
			l.Command)
		return
	}
	r.reports.Put(statement.Report{What: statement.CommandRan, Grant: string(stem.Grant()), Service: "sudo",
		Account: as, At: statement.TimeOf(l.Started),
		Command: l.Command, Why: "no session that this agent knows of"})
}

// reportRefusal reports what sudo itself refused. What the agent refused through PAM was reported then. The same
// refusal is reported once a minute for each command: sudo gives one reason for most, so a harmless command would
// hide the next.
func (r *SudoRuns) reportRefusal(l entryLine) {
	account, err := statement.ParseAccount(l.Caller)
	why := text.Shorten("sudo: "+l.Reason+": "+l.Command+" as "+l.RunAs, statement.MaxReason)
	if err != nil || isFromPAM(l.Reason) || r.reports.RefusedRecently(account, why) {
		return
	}
	stem, _ := r.grantOf(l.Caller)
	report := statement.Report{What: statement.SessionRefused, Service: "sudo", Account: account,
		At: statement.TimeOf(l.Started), Why: why}
	if stem != "" {
		report.Grant = string(stem.Grant())
	}
	r.journal.Warn("sudo refused", "account", account, "why", report.Why)
	r.reports.Put(report)
}

// isFromPAM reports whether sudo's reason is that PAM's account phase refused.
func isFromPAM(why string) bool {
	return strings.HasPrefix(why, "PAM account management error: ") || // libpam translates what follows
		why == "account validation failure, is your account locked?"
}
