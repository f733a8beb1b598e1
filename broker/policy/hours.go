package policy

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Hours limits when users may request, approve and start a role, to the Weekly spans in the local time of Zone. Only
// brokers enforce it.
type Hours struct {
	Zone   string `json:"zone"`   // an IANA time zone, such as Europe/Berlin
	Weekly []Span `json:"weekly"` // sorted
}

// Holds reports whether a time is within the allowed hours. The caller must first convert the time to h.Zone.
func (h Hours) Holds(clock time.Time) bool {
	minute := (int(clock.Weekday())+6)%7*day + clock.Hour()*60 + clock.Minute() // since Monday 00:00
	return slices.ContainsFunc(h.Weekly, func(s Span) bool { return s.From <= minute && minute < s.Until })
}

// String returns text such as "mon-fri 08:00-18:00, sat 10:00-12:00 in Europe/Berlin". Consecutive days with the same
// hours are merged.
func (h Hours) String() string {
	var parts []string
	for i := 0; i < len(h.Weekly); {
		last := i
		for last+1 < len(h.Weekly) && h.Weekly[last+1] == h.Weekly[last].nextDay() {
			last++
		}
		parts = append(parts, h.Weekly[i].through(h.Weekly[last]))
		i = last + 1
	}
	return strings.Join(parts, ", ") + " in " + h.Zone
}

// Span is a time span of each week, in minutes since Monday 00:00 local time: [From, Until), From < Until ≤ 7 days.
type Span struct {
	From  int `json:"from"`
	Until int `json:"until"`
}

var weekdays = [...]string{"mon", "tue", "wed", "thu", "fri", "sat", "sun"}

// String returns the span as in policy.yaml: "mon 08:00-18:00", or past midnight "mon 22:00-06:00". A span longer than
// a day is "mon 08:00 to thu 09:00".
func (s Span) String() string {
	from := weekday(s.From) + " " + clock(s.From%day)
	switch length := s.Until - s.From; {
	case length > day:
		return from + " to " + weekday(s.Until) + " " + clock(s.Until%day)
	case s.From%day+length == day:
		return from + "-24:00"
	default:
		return from + "-" + clock(s.Until%day)
	}
}

func (s Span) nextDay() Span { return Span{s.From + day, s.Until + day} }

// through formats hours that repeat on consecutive days. For example, monday.through(friday) might give "mon-fri
// 08:00-18:00".
func (s Span) through(last Span) string {
	if s == last {
		return s.String()
	}
	return weekday(s.From) + "-" + last.String()
}

// day is a day in minutes.
const day = 24 * 60

func weekday(minutes int) string { return weekdays[max(minutes, 0)/day%7] }

func clock(minutes int) string { return fmt.Sprintf("%02d:%02d", minutes/60, minutes%60) }
