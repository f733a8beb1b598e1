package cli

import (
	"fmt"
	"time"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/term"
)

// LastContact says when a host last reached a broker.
func LastContact(at, now statement.Time) string {
	if at == 0 {
		return "it has never reached a broker"
	}
	return "it last reached a broker " + Time(at, now)
}

// RoughDuration is Duration, cut to the two largest units.
func RoughDuration(d statement.Seconds) string {
	switch {
	case d >= statement.Day:
		d -= d % 3600
	case d >= 3600:
		d -= d % 60
	}
	return d.Text()
}

// Ago formats how long before now t was, such as "3m ago".
func Ago(t, now statement.Time) string { return RoughDuration(now.Sub(t)) + " ago" }

// Time formats t in UTC, followed by its distance from now.
func Time(t, now statement.Time) string {
	switch {
	case t == 0:
		return "never"
	case t > now:
		return fmt.Sprintf("%s (in %s)", t, RoughDuration(t.Sub(now)))
	}
	return fmt.Sprintf("%s (%s ago)", t, RoughDuration(now.Sub(t)))
}

// Time formats t, followed by its distance from now. It uses local time on a terminal, and UTC for a pipe or a web
// page.
func (e *Env) Time(t statement.Time) string {
	if t == 0 || e.Term.Columns() == 0 {
		return Time(t, e.Clock())
	}
	return e.Instant(t) + " (" + distance(t, e.Clock(), "in %s") + ")"
}

// Until is like Time, for an expiry time. On a terminal it returns, for example, "14:05 CET (57m left)".
func (e *Env) Until(t statement.Time) string {
	if t == 0 || e.Term.Columns() == 0 {
		return Time(t, e.Clock())
	}
	return e.Instant(t) + " (" + distance(t, e.Clock(), "%s left") + ")"
}

// Instant formats t as an absolute time, with no suffix such as "3m ago". Piped output uses RFC 3339 in UTC. A terminal
// shows local time, with the date unless it is today.
func (e *Env) Instant(t statement.Time) string {
	if e.Term.Columns() == 0 {
		return t.String()
	}
	return e.localInstant(t)
}

func (e *Env) localInstant(t statement.Time) string {
	now := e.Now()
	local := t.Std().In(now.Location())
	if local.Format(time.DateOnly) == now.Format(time.DateOnly) {
		return local.Format("15:04 MST")
	}
	return local.Format("2006-01-02 15:04 MST")
}

// utcInstant matches an RFC 3339 time in UTC. The first alternative consumes the rest of a line where a command, a flag,
// a hint or quoted text begins. That keeps localTimes from rewriting a time that somebody typed or will type.
var utcInstant = text.LazyRegexp(`(/|--\w|try: |["│]).*|\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`)

// localTimes reformats the UTC times in a message as local time. It is for messages from code that does not know
// the user's time zone.
func (e *Env) localTimes(sentence string) string {
	return utcInstant().ReplaceAllStringFunc(sentence, func(written string) string {
		if t, err := statement.ParseTime(written); err == nil {
			return e.localInstant(t)
		}
		return written
	})
}

// TimeCell returns a table cell for t. It shows "3m ago" or "in 2h" on a terminal, and the text inPipe in a pipe.
func (e *Env) TimeCell(t statement.Time, inPipe string) term.Cell {
	return e.timeCell(t, inPipe, "in %s")
}

// UntilCell is like TimeCell, for an expiry time: "57m left".
func (e *Env) UntilCell(t statement.Time, inPipe string) term.Cell {
	return e.timeCell(t, inPipe, "%s left")
}

func (e *Env) timeCell(t statement.Time, inPipe, future string) term.Cell {
	if t == 0 {
		return term.Cell{Text: inPipe}
	}
	return term.Cell{Text: inPipe, OnTerminal: distance(t, e.Clock(), future)}
}

// distance formats t relative to now, such as "3m ago". If t is later than now, it uses the "future" argument as the
// format, such as "in %s". Durations of a minute or more are shown without seconds.
func distance(t, now statement.Time, future string) string {
	d := now.Sub(t)
	format := "%s ago"
	if t > now {
		d = t.Sub(now)
		format = future
	}
	if d >= 60 {
		d -= d % 60
	}
	return fmt.Sprintf(format, RoughDuration(d))
}
