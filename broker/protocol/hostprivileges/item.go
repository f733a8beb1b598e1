package hostprivileges

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
)

// These constants are the fixed markers in a host's report of its privileges. Each privilege is one line (an "item"),
// in one of two forms:
//
//	KIND: SUBJECT: DETAIL[, void while this host enforces][; [seen ]since DAY][; used DAY]
//	break-glass: SUBJECT: KIND: DETAIL…
//
// This format dates from release 0.2.0 and must not change: audit logs contain it, and brokers of that release refuse a
// report with other fields. SUBJECT and DETAIL contain untrusted text, such as key comments, shells and file names,
// which could imitate a marker. So a marker is recognised only at the position shown above.
const (
	breakGlassMark = "break-glass"
	voidMark       = ", void while this host enforces"
	sinceMark      = "; since "
	seenMark       = "; seen since "
	usedMark       = "; used "
)

// fields returns the KIND and DETAIL fields of the privilege's line in a report. For a break-glass privilege, KIND is
// "break-glass" and the real kind moves into DETAIL.
func (p Privilege) fields() (what, detail string) {
	what = string(p.Kind)
	detail = p.MarkedDetail()
	if p.BreakGlass {
		return breakGlassMark, what + ": " + detail
	}
	return what, detail
}

// fromFields rebuilds a Privilege from the fields of its line in a report. It is the inverse of Privilege.fields.
func fromFields(what, subject, detail string) Privilege {
	p := Privilege{Kind: Kind(what), Subject: subject, Detail: detail}
	if kind, rest, found := strings.Cut(detail, ": "); what == breakGlassMark && found {
		p.Kind = Kind(kind)
		p.Detail = rest
		p.BreakGlass = true
	}
	if p.Kind == KindPassword || p.Kind == KindSudoRule {
		p.Detail, p.Void = strings.CutSuffix(p.Detail, voidMark)
	}
	return p
}

// MarkedDetail returns the Detail field. If p.Void is set, it appends a note that the privilege has no effect while the
// host is in enforce mode.
func (p Privilege) MarkedDetail() string {
	if p.Void {
		return p.Detail + voidMark
	}
	return p.Detail
}

// String returns the privilege's line in a report, without the dates. The result stays the same as long as the
// privilege exists.
func (p Privilege) String() string {
	what, detail := p.fields()
	return Line(what, p.Subject, detail)
}

// Item formats the privilege as one line of a host's report, ending in its dates. If the line would be too long, the
// description is truncated and the dates are kept.
func (p Privilege) Item() string {
	dates := ""
	switch day := p.Since.UTC().Format(time.DateOnly); {
	case p.Since.IsZero():
	case p.Seen:
		dates = seenMark + day
	default:
		dates = sinceMark + day
	}
	if !p.Used.IsZero() {
		dates += usedMark + p.Used.UTC().Format(time.DateOnly)
	}
	return text.Shorten(p.String(), statement.MaxItem-len(dates)) + dates
}

// ParseItem parses one line of a host's privilege report. It does not unescape Subject and Detail. A line in an unknown
// format becomes the Detail of a privilege of KindUnknown.
func ParseItem(item string) Privilege {
	line, used := cutDay(item, usedMark)
	line, since := cutDay(line, seenMark)
	seen := !since.IsZero()
	if !seen {
		line, since = cutDay(line, sinceMark)
	}
	p := parseLine(line)
	p.Since = since
	p.Seen = seen
	p.Used = used
	return p
}

func parseLine(line string) Privilege {
	if f := strings.SplitN(line, ": ", 3); len(f) == 3 {
		return fromFields(f[0], f[1], f[2])
	}
	return Privilege{Kind: KindUnknown, Detail: line}
}

// cutDay removes a trailing mark and date from a line. day is zero if the line does not end with them.
func cutDay(line, mark string) (before string, day time.Time) {
	at := len(line) - len(mark) - len(time.DateOnly)
	if at < 0 || !strings.HasPrefix(line[at:], mark) {
		return line, time.Time{}
	}
	day, err := time.Parse(time.DateOnly, line[at+len(mark):])
	if err != nil {
		return line, time.Time{}
	}
	return line[:at], day
}

// lastDates matches the trailing dates that Effective strips from a report item. Like brokers of 0.2.0, it accepts up
// to two dates in any order.
var lastDates = regexp.MustCompile(`((` + sinceMark + `|` + seenMark + `|` + usedMark + `)\d{4}-\d\d-\d\d){1,2}$`)

// Effective filters the lines of a host's privilege report. It drops break-glass access and privileges that enforce
// mode has disabled, and strips the dates from the remaining lines. Brokers compare the results for consecutive
// reports, and raise an alert for each new line.
func Effective(items []string) []string {
	var effective []string
	for _, item := range items {
		line := lastDates.ReplaceAllString(item, "")
		if p := parseLine(line); !p.Void && !p.BreakGlass {
			effective = append(effective, line)
		}
	}
	return effective
}

// privilegeOrder lists the most dangerous kinds of privilege, worst first.
var privilegeOrder = []Kind{KindSudoRule, KindUID0, KindCloudAgent, KindKey, KindCA, KindLogin, KindSetuid, KindCapability, KindGroup}

// WorstFirst sorts the lines of a privilege report with the most dangerous first, so that those survive if the list is
// truncated. Privileges that enforce mode has disabled come last.
func WorstFirst(items []string) []string {
	rank := func(item string) int {
		p := ParseItem(item)
		if p.Void {
			return len(privilegeOrder) + 1
		}
		if p.Kind == KindSetuid && statement.IsLesserSetuid(item) {
			p.Kind = KindGroup
		}
		if i := slices.Index(privilegeOrder, p.Kind); i >= 0 {
			return i
		}
		return len(privilegeOrder)
	}
	return slices.SortedStableFunc(slices.Values(items), func(a, b string) int { return rank(a) - rank(b) })
}

// Line formats one line of a host's report as "WHAT: SUBJECT: DETAIL", escaping the last two fields. The format is used
// both for privileges and for changes that a grant left behind.
func Line(what, subject, detail string) string {
	return what + ": " + strings.ReplaceAll(Escape(subject), ": ", `:\x20`) + ": " + Escape(detail)
}

// Escape escapes all unprintable characters, so that untrusted text stays on one line.
func Escape(foreign string) string {
	quoted := strconv.Quote(foreign)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}
