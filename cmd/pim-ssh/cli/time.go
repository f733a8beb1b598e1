package cli

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/summary"
)

const durationHint = "write it like 1h, 90m, 1h30m or 2d"

var durationPart = regexp.MustCompile(`^([0-9]{1,6})(d|h|m|s)`)

// ParseDuration reads "1h", "1h30m", "2d": whole numbers with ever smaller units, 1s to 366d in all.
func ParseDuration(text string) (statement.Seconds, error) {
	unit := map[string]statement.Seconds{"d": statement.Day, "h": 3600, "m": 60, "s": 1}
	var sum statement.Seconds
	last := statement.Seconds(366 * statement.Day)
	for rest := text; rest != ""; {
		part := durationPart.FindStringSubmatch(rest)
		if part == nil || unit[part[2]] >= last {
			return 0, Usage(durationHint, "%q is not a duration", text)
		}
		n, err := strconv.Atoi(part[1])
		if err != nil {
			return 0, Usage(durationHint, "%q is not a duration", text)
		}
		last = unit[part[2]]
		sum += statement.Seconds(n) * last
		rest = rest[len(part[0]):]
	}
	if sum <= 0 || sum > 366*statement.Day {
		return 0, Usage(durationHint, "%q is not a duration between 1s and 366d", text)
	}
	return sum, nil
}

// ParseTime reads an instant: RFC 3339, "+2h" from now, or "15:04" in local time, the next one to come.
func ParseTime(text string, now time.Time) (statement.Time, error) {
	if after, relative := strings.CutPrefix(text, "+"); relative {
		d, err := ParseDuration(after)
		return statement.TimeOf(now).Add(d), err
	}
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return statement.TimeOf(t), nil
	}
	clock, err := time.Parse("15:04", text)
	if err != nil {
		return 0, Usage("write it like 2026-11-23T22:00:00Z, 22:00 or +2h", "%q is not a time", text)
	}
	year, month, day := now.Date()
	at := time.Date(year, month, day, clock.Hour(), clock.Minute(), 0, 0, now.Location())
	if !at.After(now) {
		at = time.Date(year, month, day+1, clock.Hour(), clock.Minute(), 0, 0, now.Location())
	}
	return statement.TimeOf(at), nil
}

// LastContact says when a host last reached a broker.
func LastContact(at, now statement.Time) string {
	if at == 0 {
		return "it has never reached a broker"
	}
	return "it last reached a broker " + Time(at, now)
}

// Duration writes a duration as people do: 1h, 1h30m, 45s, 2d.
func Duration(d statement.Seconds) string { return summary.Span(d) }

// RoughDuration is Duration, cut to the two largest units.
func RoughDuration(d statement.Seconds) string {
	switch {
	case d >= statement.Day:
		d -= d % 3600
	case d >= 3600:
		d -= d % 60
	}
	return Duration(d)
}

// DurationInOneUnit writes a duration in the largest unit that divides it: policy.yaml takes no other form.
func DurationInOneUnit(d statement.Seconds) string {
	switch {
	case d%statement.Day == 0:
		return fmt.Sprintf("%dd", d/statement.Day)
	case d%3600 == 0:
		return fmt.Sprintf("%dh", d/3600)
	case d%60 == 0:
		return fmt.Sprintf("%dm", d/60)
	}
	return fmt.Sprintf("%ds", d)
}

// Time writes an instant in UTC with its distance from now.
func Time(t, now statement.Time) string {
	switch {
	case t == 0:
		return "never"
	case t > now:
		return fmt.Sprintf("%s (in %s)", t, RoughDuration(t.Sub(now)))
	}
	return fmt.Sprintf("%s (%s ago)", t, RoughDuration(now.Sub(t)))
}
