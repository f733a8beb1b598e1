package cli

import (
	"cmp"
	"strings"
	"time"
	"unicode"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
)

const durationHint = "write it like 1h, 90m, 1h30m or 2d"

// ParseDuration parses a duration such as "1h", "1h30m" or "2d". It must be between 1s and 366d.
func ParseDuration(typed string) (statement.Seconds, error) {
	d, ok := statement.ParseDuration(typed)
	switch {
	case !ok:
		return 0, Usage(durationHint, "%q is not a duration", typed)
	case d <= 0 || d > 366*statement.Day:
		return 0, Usage(durationHint, "%q is not a duration between 1s and 366d", typed)
	}
	return d, nil
}

// A TimeUse says what a time is for. That decides what "7d", "monday" and "22:00" mean.
type TimeUse int

// The uses of a time.
const (
	Past  TimeUse = iota // the latest such time; a day means its start
	Start                // the next such time; a day needs a time of day
	End                  // the next such time; a day, or a number of days, means that day's end
)

// ParseTime parses a time as pim-ssh(1) describes it. A date alone is in UTC, as in the policy. Everything else without
// a zone is local. It returns zero for an empty string.
func (e *Env) ParseTime(typed string, use TimeUse) (statement.Time, error) {
	if typed == "" {
		return 0, nil
	}
	at, isDay, ok := readTime(typed, e.Now(), use)
	switch {
	case !ok:
		return 0, Usage("write it like '2027-01-31 22:00', 22:00, 'sat 22:00' or 7d", "%q is not a valid time", typed)
	case isDay && use == Start:
		return 0, Usage("write it like 'sat 22:00' or '2027-01-31 22:00'", "%q has no time of day", typed)
	case isDay && use == End:
		at = at.AddDate(0, 0, 1)
	}

	// If Go cannot read TZ, it silently uses a local zone that is called UTC.
	if at.Location() == time.Local && time.Local.String() == "UTC" && !utcNames().MatchString(e.Getenv("TZ")) {
		return 0, Usage("set TZ to a name such as Asia/Tokyo, or write the time like 2027-01-31T22:00:00+09:00",
			"%q is a local time, but TZ=%s is not a known time zone", typed, e.Getenv("TZ"))
	}
	return max(1, statement.TimeOf(at)), nil
}

var utcNames = text.LazyRegexp(`^:?(UTC0?)?$`)

var daysFromToday = map[string]int{"yesterday": -1, "today": 0, "tomorrow": 1}

// readTime returns the time that typed names. If that is a whole day, it returns the day's start. The result is in the
// location of now only if it depends on that location.
func readTime(typed string, now time.Time, use TimeUse) (at time.Time, isDay, ok bool) {
	step := 1
	if use == Past && !strings.HasPrefix(typed, "+") {
		step = -1
	}
	if d, ok := statement.ParseDuration(strings.TrimPrefix(typed, "+")); ok {
		at = statement.TimeOf(now).Add(statement.Seconds(step) * d).Std().UTC()
		if use == End && d%statement.Day == 0 { // repeating the command on the same day then makes the same change
			return at.Truncate(24 * time.Hour), true, d > 0
		}
		return at, false, d > 0
	}
	if at, err := time.Parse(time.DateOnly, typed); err == nil {
		return at, true, true
	}
	if at, err := time.Parse("2006-01", typed); err == nil {
		return at, true, use == Past
	}
	if at, ok := readDateAndTime(typed, now.Location()); ok {
		return at, false, true
	}

	day, clock := "", typed
	if unicode.IsLetter(rune(typed[0])) {
		day, clock, _ = strings.Cut(strings.ToLower(typed), " ")
		clock = strings.ToUpper(clock)
	}
	on := func(days int) (time.Time, bool) {
		date := now.AddDate(0, 0, days).Format(time.DateOnly)
		return readDateAndTime(date+" "+cmp.Or(clock, "00:00"), now.Location())
	}
	if days, isNamed := daysFromToday[day]; isNamed {
		at, ok = on(days)
		return at, clock == "", ok
	}
	for days := range 8 {
		at, ok = on(step * days)
		weekday := strings.ToLower(at.Weekday().String())
		isThatDay := day == "" || day == weekday || day == weekday[:3]
		if ok && isThatDay && (clock == "" || at.After(now) == (step > 0)) {
			return at, clock == "", true
		}
	}
	return time.Time{}, false, false
}

// readDateAndTime reads a date and a time of day, with an optional offset. It also takes the zones that we print: UTC,
// and the local zone's abbreviations.
func readDateAndTime(typed string, local *time.Location) (time.Time, bool) {
	for _, layout := range []string{"2006-01-02 15:04", time.DateTime, "2006-01-02T15:04", "2006-01-02T15:04:05"} {
		if at, err := time.ParseInLocation(layout, typed, local); err == nil {
			return at, true
		}
		for _, offset := range []string{"Z07:00", " -0700"} {
			if at, err := time.Parse(layout+offset, typed); err == nil {
				return at.UTC(), true
			}
		}
		// For an unknown abbreviation, Go makes up a zone that is equal to UTC.
		if at, err := time.ParseInLocation(layout+" MST", typed, local); err == nil {
			return at, at.Location() == local || at.Location() == time.UTC
		}
	}
	return time.Time{}, false
}
