package report

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/mask"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/sudoers/sudolog"
	"pim-ssh/pam/system"
)

// sudoRuns reports the command line of each sudo run. To do so, it pairs the lines of sudo's log with the sessions that
// the agent started.
//
// sudo's log has no pids, so the pairing is a heuristic. The line and the session must have the same caller and target
// account, and the session must have been requested before the line was written. In addition, the command line of the
// session's sudo process must end with the logged command. Runs of sudo -i and sudo -s fail that last test, so they are
// paired by time.
//
// A wrong pairing does little harm. It can only swap two runs with the same caller and target account, and such runs
// belong to the same grants. Each line is still reported once, in the order in which the sessions were requested.
//
// If no line matches a session, we report the command as the user typed it. That happens for every session if the
// host's sudo cannot write our log, or if an administrator has configured a different log.
type sudoRuns struct {
	out     *outbox
	agent   Agent
	clock   clock.Clock
	journal *slog.Logger
	file    sudolog.Log
	begun   clock.Event // set whenever a session starts

	mu      sync.Mutex           // guards the next four fields; hold it only briefly, because it delays the start of sudo runs
	started []*system.Session    // sessions started since the last poll
	waiting map[broker.Stem]bool // the grants that still have unreported sudo runs
	ends    []secondEnd          // final reports of ended grants, held until their sudo runs are reported; see lastruns.go
	// If the previous agent left unread lines in sudo's log, this is the time at which the current agent started. It is
	// zero once all those lines have been reported.
	behind time.Time

	// Only the run method uses the fields below.
	sessions []*system.Session // sessions not yet matched to a log line, sorted by Asked
	typed    []*system.Session // the last maxTyped sessions that were reported without a log line
	lines    []logLine         // log lines not yet matched to a session
	runs     []matchedRun      // the last maxRuns matched sudo runs
	taken    []byte            // the log text that r.file.Take returned, until all its lines are reported
	backup   []byte            // the unreported log lines as last saved to disk; see sudobackup.go
}

// logLine is a line of sudo's log that waits for its session.
type logLine struct {
	sudolog.Entry
	read time.Duration // boottime at which the line was read
}

// matchedRun is a log line and its session. Lines for the run's sub-commands belong to the same session.
type matchedRun struct {
	entry   sudolog.Entry
	session system.Session
}

const (
	maxRuns  = 256
	maxTyped = 1024
)

// Time limits for matching sudo's log lines with sessions.
const (
	// minWait is how long we hold a log line before we try to pair it with a session. sudo writes the line before the
	// command starts, so the line's own session may not exist yet. Pairing at once could pick the session of another
	// run. After the wait, we pair the oldest lines and sessions first, which leaves the fewest unmatched.
	minWait = 2 * time.Second
	// maxWait is how long a log line may wait for a matching session before it is reported alone. maxSessionWait is the
	// same limit for a session that waits for its line. It is longer because no new lines are read while earlier lines
	// are waiting.
	maxWait        = 5 * time.Second
	maxSessionWait = 4 * maxWait
	// clockSlack is the tolerance when comparing a timestamp from sudo with one from the agent.
	//
	// lateSlack is how much newer than a log line its session may be. Normally the session is older, because sudo
	// requests it in PAM's account phase, before logging. But if the agent was overloaded then, sudo requests the
	// session later, in open_session.
	clockSlack = 10 * time.Millisecond
	lateSlack  = time.Second
	// maxSessions is how many sessions may wait for their line.
	maxSessions = 32768
)

func newSudoRuns(c Config, out *outbox) *sudoRuns {
	r := &sudoRuns{out: out, clock: c.Clock, journal: c.Log, begun: clock.NewEvent(), waiting: map[broker.Stem]bool{},
		file: sudolog.Log{Path: c.SudoLog, Taken: filepath.Join(filepath.Dir(c.SudoLog), storage.SudoTakenFile)}}
	if r.file.Path == "" {
		return r
	}
	r.restore()
	if !r.file.IsEmpty() {
		r.behind = c.Clock.Wall()
	}
	return r
}

// sessionStarted notes a new sudo session, so that a later poll can pair it with its line in sudo's log. It ignores SSH
// logins.
func (r *sudoRuns) sessionStarted(s system.Session) {
	if s.Service == "sshd" || r.file.Path == "" {
		return
	}
	defer r.begun.Set()
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.started) < maxSessions {
		r.started = append(r.started, &s)
		r.waiting[s.AllowedBy()] = true
	}
}

// takeStarted adds newly started sessions to the list of sessions that await a line in sudo's log.
func (r *sudoRuns) takeStarted() {
	r.mu.Lock()
	started := r.started
	r.started = nil
	r.mu.Unlock()
	r.sessions = append(r.sessions, started[:min(len(started), maxSessions-len(r.sessions))]...)
	slices.SortStableFunc(r.sessions, func(a, b *system.Session) int { return cmp.Compare(a.Asked, b.Asked) })
}

// run polls sudo's log, once a second while runs are pending. When ctx ends, it reports whatever is left.
func (r *sudoRuns) run(ctx context.Context) {
	for r.file.Path != "" {
		r.poll()
		isIdle := len(r.sessions) == 0 && r.taken == nil
		awaitPoll(ctx, r.clock, batchPause, isIdle, r.begun)
		if ctx.Err() != nil {
			r.poll()
			r.finish()
			return
		}
	}
}

// poll reads new lines and reports what it can match. It removes them from the log only after their reports are in
// the state directory.
func (r *sudoRuns) poll() { r.pollAt(r.clock.Boot()) }

func (r *sudoRuns) pollAt(now time.Duration) {
	isEmpty := r.taken == nil && len(r.backup) == 0 && r.file.IsEmpty()
	if r.taken == nil && !isEmpty {
		r.read(now)
	}
	r.match(now)
	defer r.putSecondEnds()
	if isEmpty {
		return
	}

	if r.taken == nil || len(r.lines) > 0 {
		r.backUp()
		return
	}

	r.out.Flush()
	r.taken = nil
	// Update the backup before calling RemoveTaken. Otherwise a restarted agent could restore the old backup, and
	// report its lines twice.
	r.backUp()
	if err := r.file.RemoveTaken(); err != nil {
		r.journal.Error("cannot remove the reported part of sudo's log; it is reported again after a restart", "error", err)
	}
	r.read(now) // read the next log lines at once, so that their wait for a session starts now
}

func (r *sudoRuns) read(now time.Duration) {
	text, lost, err := r.file.Take()
	if err == nil && lost > 0 {
		r.out.skipNumber()
		err = fmt.Errorf("dropped %d bytes: sudo logged more than the agent reads at a time", lost)
	}

	if len(text) > 0 {
		r.taken = text
		entries, torn := sudolog.Parse(text)
		if torn != nil {
			err = torn
		}
		for _, entry := range entries {
			r.lines = append(r.lines, logLine{entry, now})
		}
		slices.SortStableFunc(r.lines, func(a, b logLine) int { return a.Logged.Compare(b.Logged) })
	}
	if err != nil && !r.out.logged.Recently("sudo's log\x00"+err.Error(), clock.LogPause) {
		r.journal.Error("cannot read all of sudo's log; some commands are not reported", "log", r.file.Path, "error", err)
	}
}

// match pairs the lines of sudo's log with sessions, and reports each pair. A line or a session that has waited too
// long for its counterpart is reported alone.
func (r *sudoRuns) match(now time.Duration) {
	r.takeStarted()
	for _, rule := range matchRules {
		r.lines = slices.DeleteFunc(r.lines, func(l logLine) bool {
			return l.Accepted && now-l.read >= rule.after && r.reportMatched(l, rule)
		})
	}

	r.lines = slices.DeleteFunc(r.lines, func(l logLine) bool {
		switch {
		case !l.Accepted:
			r.reportRefusal(l)
		case now-l.read >= maxWait:
			if !r.reportSubCommand(l) && !r.wasReportedAsTyped(l) {
				r.reportUnmatched(l)
			}
		default:
			return false
		}
		return true
	})

	if len(r.sessions) == 0 {
		return
	}
	wall := r.clock.Wall()
	// If sudo is not writing our log, for example because /run is full, no line will arrive. Then report the sessions
	// at once.
	isLogged := len(r.lines) > 0 || (r.agent.SudoLogsRuns() && r.file.HasSpace())
	r.sessions = slices.DeleteFunc(r.sessions, func(s *system.Session) bool {
		switch {
		case !isLogged:
			r.report(*s, typedCommand(s.Cmdline), asTyped)
		case wall.Sub(time.Unix(0, s.Asked)) >= maxSessionWait:
			r.report(*s, typedCommand(s.Cmdline), unlogged)
		default:
			return false
		}
		r.typed = append(r.typed[len(r.typed)/maxTyped:], s)
		return true
	})
}

// Notes for a report whose command comes from sudo's command line instead of its log. Such a command lacks the full
// path that sudo resolved.
const (
	asTyped = "as typed"
	// sudo should have logged the run: somebody made sudo log elsewhere, or removed the line.
	unlogged = "as typed: sudo's log does not have this run"
)

// matchRule is one set of conditions under which a line of sudo's log may be paired with a session.
type matchRule struct {
	after   time.Duration // how long a log line must have waited before this rule applies
	isTyped bool          // sudo's command line in the session must end with the logged command and arguments
	early   time.Duration // how long before sudo's logged start time the session may have been requested; 0 for no limit
}

// matchRules are the rules for pairing log lines with sessions, strictest first. Each rule is tried on all lines that
// have waited long enough, before the next rule is tried on any.
var matchRules = []matchRule{
	{minWait, true, clockSlack},
	// Accept a session that is older than the logged start time. sudo 1.9.16 takes that time only after it has
	// requested the session.
	{minWait, true, 0},
	{minWait, false, clockSlack},
	{maxWait, false, maxWait},
}

func (l logLine) isTypedIn(s *system.Session) bool { return strings.HasSuffix(s.Cmdline, l.Argv) }

// firstFit returns the index of the first session that matches a line, or -1. It searches only the rule's time range.
func (r *sudoRuns) firstFit(l logLine, rule matchRule) int {
	i := 0
	last := l.Logged.Add(lateSlack).UnixNano()
	if rule.early > 0 {
		i, _ = slices.BinarySearchFunc(r.sessions, l.Started.Add(-rule.early).UnixNano(),
			func(s *system.Session, first int64) int { return cmp.Compare(s.Asked, first) })
	}
	for ; i < len(r.sessions) && r.sessions[i].Asked <= last; i++ {
		if s := r.sessions[i]; (!rule.isTyped || l.isTypedIn(s)) && l.mayBeOf(s) {
			return i
		}
	}
	return -1
}

func (r *sudoRuns) reportMatched(l logLine, rule matchRule) bool {
	i := r.firstFit(l, rule)
	if i >= 0 && !l.isTypedIn(r.sessions[i]) && r.reportSubCommand(l) {
		return true
	}
	if i >= 0 {
		r.report(*r.sessions[i], l.Command, "")
		r.noteMatch(l, r.sessions[i])
		// Delete element i by shifting the elements before it. That is cheaper than slices.Delete, because i is usually
		// small.
		copy(r.sessions[1:], r.sessions[:i])
		r.sessions[0] = nil
		r.sessions = r.sessions[1:]
	}
	return i >= 0
}

// noteMatch remembers that log line l belongs to session s. If sudo later logs programs that this command started,
// those lines are attributed to the same session.
func (r *sudoRuns) noteMatch(l logLine, s *system.Session) {
	l.Argv = "" // Argv can be long, and is not needed any more
	r.runs = append(r.runs[len(r.runs)/maxRuns:], matchedRun{l.Entry, *s})
}

// wasReportedAsTyped reports whether a log line belongs to a run that we have already reported without it, using the
// command as it was typed. A line can arrive that late if the log's file system was full. On a match, the session is
// removed from r.typed, so that it cannot suppress the line of another run too.
func (r *sudoRuns) wasReportedAsTyped(l logLine) bool {
	for i, s := range r.typed {
		if !l.mayBeOf(s) || s.Asked < l.Started.Add(-maxWait).UnixNano() {
			continue
		}
		if run, _ := sudoers.ParseCmdline(s.Cmdline); run.Words == nil || l.isTypedIn(s) {
			r.noteMatch(l, s)
			r.typed = slices.Delete(r.typed, i, i+1)
			return true
		}
	}
	return false
}

func (r *sudoRuns) reportSubCommand(l logLine) bool {
	for _, run := range slices.Backward(r.runs) {
		if l.IsSubCommandOf(run.entry) {
			run.session.Opened = statement.TimeOf(l.Logged)
			r.report(run.session, l.Command, "")
			return true
		}
	}
	return false
}

func (l logLine) mayBeOf(s *system.Session) bool {
	slack := clockSlack
	if !s.Connected {
		slack = lateSlack
	}
	return string(s.Caller) == l.Caller && string(s.Account) == l.RunAs && s.Asked <= l.Logged.Add(slack).UnixNano()
}

func (r *sudoRuns) report(s system.Session, command, why string) {
	r.journal.Info("sudo ran", "session", s.Name(), "grant", s.AllowedBy().Grant(), "account", s.Account, "by", s.Caller,
		"command", command)
	ran := sessionReport(statement.CommandRan, s, s.Opened)
	ran.Command = command
	ran.Why = why
	r.out.Put(ran)
}

// reportUnmatched reports a line of sudo's log that matches no session. Either the session started before the agent
// did, or the run belongs to no grant.
//
// Older brokers reject the report of a run without a grant. With such brokers, we skip a sequence number instead, so
// that they at least see that a report is missing.
func (r *sudoRuns) reportUnmatched(l logLine) {
	as, err := statement.ParseAccount(l.RunAs)
	if err != nil {
		// sudo logs a run before it opens the PAM session. No grant runs as such an account, so the agent refused the
		// session, and has reported that. Only an exempt caller's run goes ahead, and those are not in the audit log.
		r.journal.Warn("sudo logged a run as an unsupported account", "account", l.Caller, "as", l.RunAs, "command", l.Command)
		return
	}

	stem, found := r.agent.SudoGrantOf(l.Caller, statement.TimeOf(l.Started))
	report := statement.Report{What: statement.CommandRan, Service: "sudo", Account: as, At: statement.TimeOf(l.Started),
		Command: l.Command, Why: "run by " + l.Caller + ", under no grant that this agent knows of"}
	if found {
		report.Grant = string(stem.Grant())
		report.Why = "no session that this agent knows of"
		r.journal.Info("sudo ran", "grant", report.Grant, "account", l.RunAs, "by", l.Caller, "command", l.Command)
	} else {
		r.journal.Warn("sudo logged a run that belongs to no grant", "account", l.Caller, "as", l.RunAs, "command",
			l.Command)
	}

	if found || r.out.host.BrokerRules() >= feature.ReportBatches {
		r.out.Put(report)
	} else {
		r.out.skipNumber()
	}
}

// reportRefusal reports a run that sudo itself refused. It skips runs that the agent refused through PAM, which are
// already reported.
//
// Identical refusals are reported only once a minute, and the comparison includes the command. sudo gives the same
// reason for most refusals, so otherwise a user could hide an attempt by trying a harmless command first.
func (r *sudoRuns) reportRefusal(l logLine) {
	account, err := statement.ParseAccount(l.Caller)
	why := text.Shorten("sudo: "+l.Reason+": "+mask.Secrets(l.Command)+" as "+l.RunAs, statement.MaxReason)
	if err != nil || isFromPAM(l.Reason) || !r.out.refusals.allow(account, "", why) {
		return
	}

	stem, _ := r.agent.SudoGrantOf(l.Caller, statement.TimeOf(l.Started))
	report := statement.Report{What: statement.SessionRefused, Service: "sudo", Account: account,
		At: statement.TimeOf(l.Started), Why: why}
	if stem != "" {
		report.Grant = string(stem.Grant())
	}
	r.journal.Warn("sudo refused", "account", account, "why", report.Why)
	r.out.Put(report)
}

// isFromPAM reports whether sudo's reason means that PAM's account phase refused. It compares text, because sudo logs
// no error code.
func isFromPAM(why string) bool {
	return strings.HasPrefix(why, "PAM account management error: ") || // the rest of this message depends on the locale
		why == "account validation failure, is your account locked?"
}
