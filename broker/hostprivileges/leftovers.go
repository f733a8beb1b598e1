package hostprivileges

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Residue is what a host found after a grant. It travels as the items of a report, because brokers of 0.2.0 refuse other
// fields.
type Residue struct {
	Findings []string // made by Line, the worst first
	More     int      // findings that did not fit into the report
	Cleared  string   // why the grant cannot have caused the findings; "": it may have
	Beside   string   // other grants that may have caused them
}

// These marks are in signed reports and in the audit log, and brokers and clients of every release parse them, so their
// text must not change.
const (
	clearedMark = "not by this grant: "
	besideMark  = "beside: "
	besideEnd   = ": open in the same time"
	moreFormat  = "and %d more"
)

// ParseResidue reads the items of a report. It sorts them, because hosts of 0.2.0 do not.
func ParseResidue(items []string) Residue {
	var r Residue
	for _, item := range items {
		var more int
		if why, is := strings.CutPrefix(item, clearedMark); is {
			r.Cleared = why
		} else if grants, is := strings.CutPrefix(item, besideMark); is {
			r.Beside = strings.TrimSuffix(grants, besideEnd)
		} else if _, err := fmt.Sscanf(item, moreFormat, &more); err == nil && more > 0 && more < 1<<30 {
			r.More = more
		} else {
			r.Findings = append(r.Findings, item)
		}
	}
	r.Findings = worstFirst(r.Findings)
	return r
}

// Items returns at most most items, which must be 4 or more. Only the least serious findings are left out.
func (r Residue) Items(most int) []string {
	var head, tail []string
	if r.Cleared != "" {
		head = []string{clearedMark + r.Cleared}
	}
	if r.Beside != "" {
		tail = []string{besideMark + r.Beside + besideEnd}
	}
	findings, room := worstFirst(r.Findings), most-len(head)-len(tail)
	if r.More > 0 || len(findings) > room {
		shown := min(len(findings), room-1)
		findings = append(findings[:shown], fmt.Sprintf(moreFormat, r.More+len(findings)-shown))
	}
	return slices.Concat(head, findings, tail)
}

// Summary returns the worst findings on one line.
func (r Residue) Summary() string {
	shown := min(len(r.Findings), 5)
	line := strings.Join(r.Findings[:shown], "; ")
	if more := r.More + len(r.Findings) - shown; more > 0 {
		line += " " + fmt.Sprintf(moreFormat, more)
	}
	return line
}

// IsUnknown reports whether the host found nothing, and only says what it could not check.
func (r Residue) IsUnknown() bool {
	return !slices.ContainsFunc(r.Findings, func(line string) bool {
		return !strings.HasPrefix(line, "unknown: ") && !strings.HasPrefix(line, "left out: ")
	})
}

// residueOrder has the kinds of findings, the worst first: what gives root at once, then what opens a login, then what
// root runs later.
var residueOrder = []string{"sudo rules", "uid 0", "keys", "setuid", "capability", "loader", "process", "group", "password",
	"account", "group password", "PAM", "ssh", "polkit", "names", "device", "cron", "at", "package", "unit", "shell start",
	"root's hook", "kernel", "program", "unknown", "left out"}

func worstFirst(findings []string) []string {
	return slices.SortedStableFunc(slices.Values(findings), func(a, b string) int {
		return cmp.Compare(residueRank(a), residueRank(b))
	})
}

// residueRank is lower for a worse finding. A line whose kind was cut off by a long path counts as the worst, so that a
// long name hides nothing.
func residueRank(line string) int {
	what, rest, _ := strings.Cut(line, ": ")
	subject, detail, _ := strings.Cut(rest, ": ")
	kind, _, _ := strings.Cut(detail, ",")
	kind, _, _ = strings.Cut(kind, " (")
	switch {
	case what == "unknown", what == "left out":
		kind = what
	case strings.HasPrefix(subject, "process "):
		kind = "process"
	case strings.HasPrefix(detail, "account, uid 0,"):
		kind = "uid 0"
	}
	verbs := []string{"planted", "changed", "removed"}
	return max(0, slices.Index(residueOrder, kind))*len(verbs) + max(0, slices.Index(verbs, what))
}
