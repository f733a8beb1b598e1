package policyfile

import (
	"cmp"
	"strings"
	"time"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/statement"
)

// duration reads "90s", "15m", "1h30m" or "90d".
func (r *reader) duration(n *node, what string) statement.Seconds {
	length, fits := parseDuration(textOf(n))
	if !fits {
		r.Report(n, "%s must be a duration such as 90s, 15m, 1h30m or 7d", what)
	}
	return length
}

// parseDuration parses a positive duration. It refuses zero, which in a signed policy means that the field is not set.
func parseDuration(written string) (length statement.Seconds, fits bool) {
	length, fits = statement.ParseDuration(written)
	return length, fits && length > 0
}

// instant reads a time with its offset from UTC. A date alone means the start of that day in UTC.
func (r *reader) instant(n *node, what string) statement.Time {
	return r.timeOrDate(n, what, 0, "start")
}

// end reads the end of a period. It is like instant, except that a date alone means the end of that day.
func (r *reader) end(n *node, what string) statement.Time {
	return r.timeOrDate(n, what, 24*time.Hour, "end")
}

// timeForm matches RFC 3339, also without seconds and with spaces. Its groups are date, time, seconds and offset.
var timeForm = text.LazyRegexp(`^(\d{4}-\d\d-\d\d)[T ](\d\d?:\d\d)(:\d\d)? ?(Z|UTC|[+-]\d\d:?[0-5]\d)?$`)

// timeOrDate reads either a full time with its zone, or just a date. For a date, intoDay is added to midnight UTC: 0
// gives the start of that day, and 24 hours its end. The local time zone is never used, so that a file gives the same
// signed policy on every computer.
func (r *reader) timeOrDate(n *node, what string, intoDay time.Duration, edge string) statement.Time {
	written, is := r.text(n, what)
	if !is {
		return 0
	}

	date, err := time.Parse(time.DateOnly, written)
	isDate := err == nil
	parsed := date.Add(intoDay)
	if parts := timeForm().FindStringSubmatch(written); parts != nil {
		if parts[4] == "" {
			r.Report(n, "%s has no time zone: add Z for UTC, or an offset such as +02:00", written)
			return 0
		}
		offset := strings.NewReplacer("UTC", "Z", ":", "").Replace(parts[4])
		parsed, err = time.Parse("2006-01-02 15:04:05 Z0700", parts[1]+" "+parts[2]+cmp.Or(parts[3], ":00")+" "+offset)
	}

	if _, isDuration := parseDuration(written); isDuration {
		r.Report(n, "%s must be a date such as 2027-03-31, not a duration; to count days from today, run: pim-ssh user add "+
			"NAME --role ROLE --until %s", what, written)
		return 0
	}
	at, outOfRange := statement.ParseTime(parsed.UTC().Format(time.RFC3339))
	if err != nil || outOfRange != nil {
		r.Report(n, "invalid time %q: write it like 2027-03-31, 2027-03-31T18:00:00Z or 2027-03-31T18:00+02:00",
			yamlfile.Shorten(written))
		return 0
	}

	if isDate {
		r.note(n, "%s: %s means the %s of that day in UTC, %s", what, written, edge, at)
	}
	return at
}
