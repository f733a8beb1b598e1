package statement

import (
	"fmt"
	"slices"
	"strings"
)

// This file, and no other, writes and parses the fixed English sentences in Report and Restore messages. Before rules
// version 7, new information had to be added as such sentences, because older programs refuse unknown JSON fields.
//
// Do not change their text: they are stored in audit logs and on hosts' disks, and every release parses them. Put new
// information in the Extra field instead.

// These strings in Report.Why mark a GrantEnded report that is sent out of order. A host appends WhyAhead if the report
// overtakes older reports in its queue. Once it has sent those too, it sends the GrantEnded report again, with
// WhyCaughtUp as the reason.
const (
	WhyAhead    = "; earlier reports follow"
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

// withOrder returns the Report.Why text for a GrantEnded report that is sent out of order. Depending on order, it
// appends WhyAhead to the text or replaces the text with WhyCaughtUp.
func withOrder(why string, order Order) string {
	switch {
	case parseOrder(why) == order:
		return why
	case order == CaughtUp:
		return WhyCaughtUp
	}
	return strings.ToValidUTF8(why[:min(len(why), MaxReason-len(WhyAhead))], "") + WhyAhead
}

// The format of the sentence that says where a backup ends. The sentence is appended to Restore.Despite, so that this
// field is not empty. Otherwise hosts and auditors on releases 0.1.0 and 0.2.0 would refuse the restored audit log if
// it is shorter than the one they know.
const (
	backupEndStart  = "the backup ends after "
	backupEndFormat = backupEndStart + "%d events, in epoch %d; later events are lost"
)

// Despite builds the text for Restore.Despite in the format used before rules version 7. The text is the operator's
// reason, if any, followed by a sentence that says where the backup ends.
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

// A ResidueFound report lists its findings as lines of text in Report.Items. These strings form the additional lines,
// which encode the other fields of Residue.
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

// BesideText returns the comma-separated IDs of the other grants that may have made the changes, or "" if there are
// none.
func (r Residue) BesideText() string {
	if r.MoreBeside {
		return strings.Join(append(slices.Clone(r.Beside), besideMore), ", ")
	}
	return strings.Join(r.Beside, ", ")
}

// Summary formats up to five findings on one line, and says how many more there are.
func (r Residue) Summary() string {
	r = r.Cut(5)
	line := strings.Join(Residue{Findings: r.Findings}.Items(), "; ")
	if r.More > 0 {
		line += " " + fmt.Sprintf(moreFormat, r.More)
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

// IsLesserSetuid reports whether a host's line about a setuid or setgid file shows that the file is not setuid root.
func IsLesserSetuid(line string) bool {
	parts := strings.Split(line, ": ")
	if len(parts) != 3 { // the file's name could imitate a mode
		return false
	}
	var mode, uid uint32
	n, _ := fmt.Sscanf(strings.TrimPrefix(parts[2], "setuid, "), "mode %o of %d", &mode, &uid) // root is not named
	return n > 0 && (mode&0o4000 == 0 || uid != 0)
}
