package statement

import (
	"fmt"
	"slices"
	"strings"
)

// Before rules version 7, reports and restores carried some facts as English sentences, because older programs refuse
// unknown fields. Only this file writes and parses those sentences. They are in audit logs and on hosts' disks, and
// every release parses them, so their text must not change. Put new facts in the Extra field instead.

// Markers in the Why text of a GrantEnded report. A host adds WhyAhead if the report overtakes older reports that are
// still queued. After sending those, the host repeats the report with WhyCaughtUp.
const (
	WhyAhead    = "; earlier reports follow" // appended to the reason why the grant ended
	WhyCaughtUp = "no earlier report waits any more"
)

func parseOrder(why string) Order {
	switch {
	case strings.HasSuffix(why, WhyAhead):
		return Ahead
	case why == WhyCaughtUp:
		return CaughtUp
	}
	return ""
}

// withOrder adds the marker for an out-of-order GrantEnded report to its reason text.
func withOrder(why string, order Order) string {
	switch {
	case parseOrder(why) == order:
		return why
	case order == CaughtUp:
		return WhyCaughtUp
	}
	return strings.ToValidUTF8(why[:min(len(why), MaxReason-len(WhyAhead))], "") + WhyAhead
}

// The sentence that is appended to Restore.Despite to say where the backup ends. It goes in that field because hosts
// and auditors on releases 0.1.0 and 0.2.0 accept a shorter audit log only if the field is not empty.
const (
	backupEndStart  = "the backup ends after "
	backupEndFormat = backupEndStart + "%d events, in epoch %d; later events are lost"
)

// Despite returns the value of Restore.Despite as written before rules version 7: the operator's reason, if any,
// followed by where the backup ends.
func (b BackupEnd) Despite(reason string) string {
	sentence := fmt.Sprintf(backupEndFormat, b.Events, b.Epoch)
	switch both := reason + "; " + sentence; {
	case reason == "":
		return sentence
	case len(both) > MaxReason:
		return reason
	default:
		return both
	}
}

// parseDespite extracts the end of the backup from Restore.Despite. Any other text counts as the operator's reason.
func parseDespite(despite string) (end BackupEnd, said, hasReason bool) {
	sentence := despite[max(0, strings.LastIndex(despite, backupEndStart)):]
	if _, err := fmt.Sscanf(sentence, backupEndFormat, &end.Events, &end.Epoch); err != nil ||
		sentence != end.Despite("") {
		return BackupEnd{}, false, despite != ""
	}
	return end, true, despite != sentence
}

// SkewText is the format of the message with which a host reports that its clock is wrong (the clock_skew finding).
const SkewText = "this clock is %+d s from the clock of the last broker that answered"

var skewItem = "clock_skew: clock: " + strings.Replace(SkewText, "%+d", "%d", 1)

func parseSkew(items []string) (skew Seconds, found bool) {
	for _, item := range items {
		var seconds Seconds
		if n, _ := fmt.Sscanf(item, skewItem, &seconds); n == 1 {
			skew = seconds
			found = true
		}
	}
	return skew, found
}

// Text of the items in a ResidueFound report that are not findings.
const (
	clearedMark = "not by this grant: "
	besideMark  = "beside: "
	besideMore  = "and others"
	besideEnd   = ": open in the same time"
	moreFormat  = "and %d more"
)

// Items encodes r as the Items of a ResidueFound report.
func (r Residue) Items() (items []string) {
	if r.Cleared != "" {
		items = append(items, clearedMark+r.Cleared)
	}
	for _, f := range r.Findings {
		items = append(items, f.Text)
	}
	if r.More > 0 {
		items = append(items, fmt.Sprintf(moreFormat, r.More))
	}
	if beside := r.BesideText(); beside != "" {
		items = append(items, besideMark+beside+besideEnd)
	}
	return items
}

// BesideText lists the other grants that may have caused the changes. It is empty if there are none.
func (r Residue) BesideText() string {
	if r.MoreBeside {
		return strings.Join(append(slices.Clone(r.Beside), besideMore), ", ")
	}
	return strings.Join(r.Beside, ", ")
}

// Summary returns the first findings on one line.
func (r Residue) Summary() string {
	shown := min(len(r.Findings), 5)
	line := strings.Join(Residue{Findings: r.Findings[:shown]}.Items(), "; ")
	if more := r.More + len(r.Findings) - shown; more > 0 {
		line += " " + fmt.Sprintf(moreFormat, more)
	}
	return line
}

func parseResidue(items []string) Residue {
	var r Residue
	for _, item := range items {
		var more int
		if why, is := strings.CutPrefix(item, clearedMark); is {
			r.Cleared = why
		} else if grants, is := strings.CutPrefix(item, besideMark); is {
			r.Beside, r.MoreBeside = parseBeside(strings.TrimSuffix(grants, besideEnd))
		} else if _, err := fmt.Sscanf(item, moreFormat, &more); err == nil && more > 0 && more < 1<<30 {
			r.More = more
		} else {
			r.Findings = append(r.Findings, ParseFinding(item))
		}
	}
	return r
}

func parseBeside(list string) (grants []string, more bool) {
	if list == "" {
		return nil, false
	}
	grants = strings.Split(list, ", ")
	if last := len(grants) - 1; grants[last] == besideMore {
		return grants[:last], true
	}
	return grants, false
}

// ParseFinding reads the line "CHANGE: SUBJECT: KIND, DETAIL". It leaves out a change or a kind that it does not know.
func ParseFinding(line string) Finding {
	change, rest, hasChange := strings.Cut(line, ": ")
	subject, detail, _ := strings.Cut(rest, ": ")
	kind, _, _ := strings.Cut(detail, ",")
	kind, _, _ = strings.Cut(kind, " (")
	switch {
	case strings.HasPrefix(subject, "process "):
		kind = "process"
	case strings.HasPrefix(detail, "account, uid 0,"):
		kind = "uid 0"
	}

	f := Finding{Text: line}
	if hasChange && slices.Contains(changes, Change(change)) {
		f.Change = Change(change)
	}
	if slices.Contains(findingKinds, kind) && !f.isUnchecked() {
		f.Kind = kind
	}
	return f
}
