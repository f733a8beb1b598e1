package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/statement"
)

// schedule holds a destination's digest interval and quiet hours. With the zero value, messages are sent immediately.
type schedule struct {
	digest      time.Duration
	zone        *time.Location // nil if there are no quiet hours
	from, until time.Duration  // start and end of the quiet hours, measured from midnight
}

const day = 24 * time.Hour

func newSchedule(digest, quiet string) (s schedule, err error) {
	interval, ok := statement.ParseDuration(cmp.Or(digest, "0s"))
	if !ok || interval > statement.Day {
		return s, fmt.Errorf("invalid digest %q: expected whole units, such as 15m or 90m, up to 24h; for no digest, leave it out", digest)
	}
	s.digest = interval.Std()
	if quiet == "" {
		return s, nil
	}

	span, zone, _ := strings.Cut(quiet, " ")
	first, last, _ := strings.Cut(span, "-")
	from, errFrom := time.Parse("15:04", first)
	until, errUntil := time.Parse("15:04", last)
	s.zone, err = time.LoadLocation(zone)
	if cmp.Or(errFrom, errUntil, err) != nil || zone == "" || from.Equal(until) {
		return s, fmt.Errorf("invalid quiet %q: expected hours and a time zone, such as 22:00-07:00 Europe/Berlin", quiet)
	}
	s.from = sinceMidnight(from)
	s.until = sinceMidnight(until)
	return s, nil
}

func sinceMidnight(t time.Time) time.Duration {
	return time.Duration(t.Hour())*time.Hour + time.Duration(t.Minute())*time.Minute
}

func (s schedule) quietLength() time.Duration { return (s.until - s.from + day) % day }

func (s schedule) longestHold() time.Duration { return s.digest + s.quietLength() }

// releases reports whether the waiting messages should be sent now. A test notification releases all of them.
func (s schedule) releases(waiting []message, now statement.Time) bool {
	if len(waiting) == 0 {
		return false
	}
	quiet := s.zone != nil && (sinceMidnight(now.Std().In(s.zone))-s.from+day)%day < s.quietLength()
	return (!quiet && max(0, now.Sub(waiting[0].At)).Std() >= s.digest) || len(waiting) >= maxWaiting ||
		slices.ContainsFunc(waiting, func(m message) bool { return m.Kind == kindTest })
}
