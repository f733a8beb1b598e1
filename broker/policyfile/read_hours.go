package policyfile

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
)

func (r *reader) hours(n *node) *policy.Hours {
	hours := &policy.Hours{}
	r.object(n, "hours", nil,
		fieldOf("zone", true, &hours.Zone, r.zone),
		field{"weekly", true, func(n *node) {
			for _, spans := range r.items(n, "weekly", `time ranges such as "mon-fri 08:00-18:00"`, r.spans) {
				hours.Weekly = append(hours.Weekly, spans...)
			}
		}},
	)
	return hours
}

var wholeHourOffset = text.LazyRegexp(`^([+-][0-9]{2}):00$`)

// zone reads the name of a time zone, or an offset in whole hours. An unknown zone would lock every user out.
func (r *reader) zone(n *node) string {
	written, is := r.text(n, "zone")
	name := written
	if offset := wholeHourOffset().FindStringSubmatch(written); offset != nil {
		hours, _ := strconv.Atoi(offset[1])
		name = fmt.Sprintf("Etc/GMT%+d", -hours) // the time zone database inverts the sign
		r.note(n, "%s means the time zone %s, which does not follow daylight saving time", written, name)
	}
	if _, err := time.LoadLocation(name); is && (err != nil || name == "Local" || name == "") {
		r.Report(n, "unknown time zone %q: use a name such as Europe/Berlin or UTC, or whole hours such as +02:00",
			yamlfile.Shorten(written))
	}
	return name
}

func (r *reader) spans(n *node) []policy.Span {
	written, is := r.text(n, "each of weekly")
	if !is {
		return nil
	}
	spans, hint := parseSpans(written)
	if hint != "" {
		r.Report(n, "invalid time range %q: %s", yamlfile.Shorten(written), hint)
	} else if unicode.IsDigit(rune(written[0])) {
		r.note(n, "%s means every day, including weekends", written)
	}
	if parts := twelveHourRange().FindStringSubmatch(written); parts != nil {
		from, _ := parseClock(parts[1])
		until, _ := parseClock(parts[2])
		if afternoon := until + day/2; until < from && from < afternoon {
			r.unclearHours = append(r.unclearHours, r.remark(n, "%s ends on the next morning: write the end as %d:%02d, or as 0%s "+
				"if you mean that", written, afternoon/60, afternoon%60, parts[2]))
		}
	}
	return spans
}

// CheckHours refuses unclear hours, unless every role with hours already has the same ones in the current policy. So a
// range that was signed earlier does not hold up another change, such as removing a user.
func (f File) CheckHours(current *policy.Document) error {
	for name, role := range f.Document.Roles {
		if len(f.UnclearHours) > 0 && role.Hours != nil && !reflect.DeepEqual(role.Hours, current.Roles[name].Hours) {
			return f.UnclearHours
		}
	}
	return nil
}

var (
	twelveHourRange = text.LazyRegexp(`([0-9:]+) *[-–] *([1-9]:[0-9]{2})$`)
	spanGrammar     = text.LazyRegexp(`^(?:([a-z]+)(?:-([a-z]+))? +)?([0-9:]+) *[-–] *([0-9:]+)$`)
	timeOfDay       = text.LazyRegexp(`^([01]?[0-9]|2[0-4]):([0-5][0-9])$`)
	weekdays        = []string{"mon", "tue", "wed", "thu", "fri", "sat", "sun"}
)

const (
	day  = 24 * 60 // minutes
	week = 7 * day
)

// parseSpans parses allowed hours such as "mon-fri 08:00-18:00", and returns one span for each day. Hours such as
// "22:00-06:00" run into the next day. Hours that run past Sunday midnight wrap around to Monday.
func parseSpans(written string) (spans []policy.Span, hint string) {
	parts := spanGrammar().FindStringSubmatch(written)
	if parts == nil {
		return nil, `write it like "mon-fri 08:00-18:00" or "sat 22:00-06:00"`
	}

	first := slices.Index(weekdays, parts[1])
	last := slices.Index(weekdays, parts[2])
	if parts[2] == "" {
		last = first
	}
	if parts[1] == "" {
		first = 0
		last = len(weekdays) - 1
	}
	if first < 0 || last < 0 {
		return nil, "days are " + strings.Join(weekdays, ", ")
	}

	from, fits := parseClock(parts[3])
	until, also := parseClock(parts[4])
	if !fits || !also || from == day || from == until {
		return nil, "start and end must differ, and must be between 00:00 and 24:00"
	}
	if until < from {
		until += day
	}

	for one := first; ; one = (one + 1) % 7 {
		start := one*day + from
		end := one*day + until
		spans = append(spans, policy.Span{From: start, Until: min(end, week)})
		if end > week {
			spans = append(spans, policy.Span{From: 0, Until: end - week})
		}
		if one == last {
			return spans, ""
		}
	}
}

func parseClock(written string) (minutes int, fits bool) {
	parts := timeOfDay().FindStringSubmatch(written)
	if parts == nil {
		return 0, false
	}
	hours, _ := strconv.Atoi(parts[1]) // cannot fail: the pattern matches only digits
	minutes, _ = strconv.Atoi(parts[2])
	minutes += hours * 60
	return minutes, minutes <= day
}
