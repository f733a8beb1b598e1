package effect

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/statement"
)

// Periods of alarms.
const (
	alarmPeriod      = statement.Seconds(60 * 60) // a broker that starts repeats the alarms of this long
	alarmBatch       = 256
	reviewCheckEvery = time.Minute // how often open reviews are checked
	reviewReminder   = statement.Day
)

// alarmKinds are the kinds of event that may cause an alarm.
var alarmKinds = []broker.EventKind{"GrantOpened", "HostReported", "StatementRefused", "FactorEnrolled", "FactorReset",
	"HostRemoved", "PolicyAnnounced", "KeysBlocked", "KeysUnblocked"}

// Alarm writes a line to this broker's journal for everything that somebody should look at: a grant that nobody
// approved, codes that are locked, a second factor that is new or was reset, a review that nobody does, and on hosts:
// faults, a switch from enforcing to observing, what a grant left behind, entries without a grant, and missing reports.
// Every broker writes its own alarms, whichever leads, and each at least once: one that starts repeats those of the
// last hour.
type Alarm struct {
	Events Log
	Now    func() statement.Time
	Log    *slog.Logger

	next      uint64
	started   bool
	locked    map[statement.Person]statement.Time // until when, for lockouts that were reported
	reminded  map[string]statement.Time           // when the last reminder of an open review was written
	enforcing map[statement.HostName]bool         // hosts that enforce by their own report
}

// Run writes alarms until ctx ends.
func (a *Alarm) Run(ctx context.Context) {
	look := time.NewTicker(reviewCheckEvery)
	defer look.Stop()
	for ctx.Err() == nil {
		_, grown, err := a.Events.Events(a.next, 1)
		if err == nil {
			err = a.Once()
		}
		if err != nil {
			grown = nil // try again at the next tick
		}
		select {
		case <-grown:
		case <-look.C:
		case <-ctx.Done():
		}
	}
}

// Once writes all alarms that are due.
func (a *Alarm) Once() error {
	if err := a.start(); err != nil {
		return err
	}
	for {
		leaves, _, err := a.Events.Events(a.next, alarmBatch)
		if err != nil {
			return err
		}
		for _, leaf := range leaves {
			if err := a.handle(leaf); err != nil {
				return err
			}
			a.next++
		}
		if len(leaves) == 0 {
			return a.reviews()
		}
	}
}

// start finds the first event of the last hour. Times in the log never decrease, except where a restore begins an
// epoch: then there may be more or fewer alarms.
func (a *Alarm) start() error {
	if a.started {
		return nil
	}
	var events uint64
	var hosts []fsm.EnrolledHost
	if err := a.Events.Local(func(state *fsm.State) { events, hosts = state.Index(), state.Hosts() }); err != nil {
		return err
	}
	low, high, since := uint64(0), events, a.Now().Add(-alarmPeriod)
	for low < high {
		middle := low + (high-low)/2
		leaves, _, err := a.Events.Events(middle, 1)
		if err != nil {
			return err
		}
		var head struct {
			At statement.Time `json:"at"`
		}
		if len(leaves) == 0 || json.Unmarshal(leaves[0], &head) != nil || head.At >= since {
			high = middle
			continue
		}
		low = middle + 1
	}
	a.next, a.started = low, true
	a.enforcing = map[statement.HostName]bool{}
	for _, host := range hosts { // later reports follow from the log
		a.enforcing[host.Name] = host.Readiness != nil && host.Readiness.Index < low &&
			host.Readiness.Mode == statement.Enforcing
	}
	a.locked, a.reminded = map[statement.Person]statement.Time{}, map[string]statement.Time{}
	return nil
}

// handle writes the alarm for an event, if it needs one.
func (a *Alarm) handle(leaf []byte) error {
	if !broker.MayBeKind(leaf, alarmKinds...) {
		return nil
	}
	event, err := broker.DecodeEvent(leaf)
	if err != nil {
		return err
	}
	at := event.Head().At
	switch e := event.(type) {
	case *broker.GrantOpened:
		alarm := false
		if err := a.Events.Local(func(s *fsm.State) { alarm = e.Grant.RaisesAlarm(s.Chain().Current()) }); err != nil {
			return err
		}
		if alarm {
			a.Log.Warn("ALARM: a grant opened that nobody approved", "grant", e.Grant.ID, "person", e.Grant.Person,
				"role", e.Grant.Role,
				"hosts", e.Grant.Hosts, "until", e.Grant.Until, "at", at, "hint", "pim-ssh show "+string(e.Grant.ID))
		}
	case *broker.FactorEnrolled:
		a.Log.Warn("ALARM: a second factor was enrolled", "person", e.Person, "at", at, "hint", "if it was not "+
			string(e.Person)+": pim-ssh totp reset "+string(e.Person)+" --why TEXT")
	case *broker.FactorReset:
		a.Log.Warn("ALARM: a second factor was taken away", "person", e.Of, "by", e.Person, "at", at)
	case *broker.KeysBlocked:
		a.Log.Warn("ALARM: keys were blocked", "person", e.Of, "by", e.Person, "at", at, "hint", "pim-ssh key list")
	case *broker.KeysUnblocked:
		a.Log.Warn("ALARM: a block of keys was lifted", "person", e.Of, "by", e.Person, "at", at)
	case *broker.PolicyAnnounced:
		a.Log.Warn("ALARM: custodians signed a policy revision in place of the stewards", "revision", e.Revision,
			"at", at, "from", e.From,
			"hint", "if the stewards are not lost, they sign another before that: pim-ssh policy sign")
	case *broker.HostReported:
		a.hostReport(e)
	case *broker.HostRemoved:
		delete(a.enforcing, e.Host) // another machine may get that name
	case *broker.StatementRefused:
		if e.Why.Code == "key-blocked" {
			a.Log.Warn("ALARM: a blocked key was used", "why", e.Why.String(), "statement", e.Statement, "at", at)
		}
		return a.lockout(e)
	}
	return nil
}

// hostReport writes the alarm for a host's report, if it needs one.
func (a *Alarm) hostReport(e *broker.HostReported) {
	if e.Missed > 0 {
		a.Log.Warn("ALARM: reports of a host never came", "host", e.Host, "missing", e.Missed, "at", e.At, "hint",
			"on it: pim-hostd doctor")
	}
	var report statement.Report
	if err := statement.DecodeStrict(e.Proof.Payload, &report); err != nil {
		return
	}
	switch report.What {
	case statement.ResidueFound:
		a.Log.Warn("ALARM: something was left behind on a host after a grant", "host", e.Host, "grant", report.Grant,
			"items", shorten(report.Items), "at", e.At, "hint", "pim-ssh show "+report.Grant)
	case statement.HostReady:
		if len(report.Items) > 0 && (report.Mode == statement.Enforcing || a.enforcing[e.Host]) {
			a.Log.Warn("ALARM: a host is not as it should be", "host", e.Host, "findings", shorten(report.Items), "at",
				e.At,
				"hint", "on it: pim-hostd doctor")
		}
		if report.Mode == statement.Observing && a.enforcing[e.Host] {
			a.Log.Warn("ALARM: a host that turned people away only watches now", "host", e.Host, "at", e.At, "hint",
				"on it: pim-hostd doctor")
		}
		a.enforcing[e.Host] = report.Mode == statement.Enforcing
	case statement.HostEntered:
		a.Log.Warn("ALARM: "+entryAlarms[report.Service], "host", e.Host, "entry", report.Session, "who",
			shorten(report.Items),
			"at", e.At, "hint", "pim-ssh show "+report.Session+"@"+string(e.Host))
	case statement.HostDrilled:
		if len(report.Items) > 0 {
			a.Log.Warn("ALARM: custodians tried break-glass on a host, and it failed", "host", e.Host, "failed",
				shorten(report.Items),
				"at", e.At, "hint", "on it: pim-hostd doctor")
		}
	case statement.LogRefused:
		a.Log.Warn("ALARM: a broker showed a host a record that contradicts what it has seen", "host", e.Host, "why",
			report.Why, "at", e.At, "hint", "pim-ssh audit verify")
	}
}

// entryAlarms has the alarm for each way to enter a host without a grant, by the service that the host reports.
var entryAlarms = map[string]string{
	"sshd":      "somebody entered a host by break-glass",
	"login":     "root logged in at a host's console",
	"pim-hostd": "a host cannot say who entered it by break-glass or at its console",
}

// maxItems is how many of a host's items an alarm names: journald cuts long lines, and the host chooses the items'
// text.
const maxItems = 5

func shorten(items []string) []string {
	if len(items) <= maxItems {
		return items
	}
	return append(slices.Clone(items[:maxItems]), fmt.Sprintf("and %d more", len(items)-maxItems))
}

// lockout reports once that a person's codes are locked, after a wrong code.
func (a *Alarm) lockout(e *broker.StatementRefused) error {
	if (e.Checks.Code == nil || e.Checks.Code.Right) && (e.Checks.Old == nil || e.Checks.Old.Right) {
		return nil
	}
	var until statement.Time
	err := a.Events.Local(func(state *fsm.State) { _, until = state.SealedSeed(e.Person) })
	if err == nil && until > e.At && a.locked[e.Person] != until {
		a.locked[e.Person] = until
		a.Log.Warn("ALARM: somebody with a key of this person guesses codes, and codes are locked", "person", e.Person,
			"until", until, "at", e.At,
			"hint", "ask "+string(e.Person)+"; if it was somebody else, take the key out of the policy")
	}
	return err
}

// reviews reminds once a day of each emergency grant, and each entry without a grant, that nobody has reviewed for a
// day.
func (a *Alarm) reviews() error {
	var open []broker.Review
	var entries []broker.Entry
	if err := a.Events.Local(func(state *fsm.State) { open, entries = state.Reviews(), state.Entries() }); err != nil {
		return err
	}
	for _, r := range open {
		if a.remind(string(r.Grant), r.At) {
			a.Log.Warn("ALARM: nobody has reviewed an emergency grant", "grant", r.Grant, "person", r.Person,
				"role", r.Role, "opened", r.At, "hint", "pim-ssh review "+string(r.Grant))
		}
	}
	for _, e := range entries {
		if a.remind(e.Report.String(), e.At) {
			a.Log.Warn("ALARM: nobody has reviewed who entered a host without a grant", "host", e.Host, "entry",
				e.Session,
				"custodians", e.Custodians, "entered", e.At, "hint", "pim-ssh review "+e.Session+"@"+string(e.Host))
		}
	}
	return nil
}

// remind reports whether a reminder is due, and if so counts it as written now.
func (a *Alarm) remind(of string, since statement.Time) bool {
	now := a.Now()
	if now < max(since, a.reminded[of]).Add(reviewReminder) {
		return false
	}
	a.reminded[of] = now
	return true
}
