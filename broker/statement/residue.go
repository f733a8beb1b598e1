package statement

import (
	"cmp"
	"fmt"
	"slices"
)

// Residue lists the changes that a host found when it scanned itself after a grant, such as a new sudo rule. Use
// Report.LeftBehind to get it from a report.
type Residue struct {
	Findings   []Finding `json:"findings"`
	More       int       `json:"more,omitzero"`        // findings that did not fit into the report
	Cleared    string    `json:"cleared,omitzero"`     // if set, why this grant cannot have caused the findings
	Beside     []string  `json:"beside,omitempty"`     // IDs of other grants that may have made these changes instead
	MoreBeside bool      `json:"more_beside,omitzero"` // the list in the Beside field is truncated
}

// Finding is one change that a host found after a grant, or one thing that it could not check. A newer host may send a
// Change or Kind value that this release does not know. Such a value is treated as the most severe.
type Finding struct {
	Change Change `json:"change,omitzero"`
	Kind   string `json:"kind,omitzero"` // what changed, such as "sudo rules"; see findingKinds
	Text   string `json:"text"`          // the complete, human-readable finding
}

// Change says what happened to the file, account or other item that a Finding describes.
type Change string

// The values of Finding.Change. "Planted" means that the item was added.
const (
	ChangePlanted Change = "planted"
	ChangeChanged Change = "changed"
	ChangeRemoved Change = "removed"
	ChangeUnknown Change = "unknown"  // the host could not check the item
	ChangeLeftOut Change = "left out" // the scan skipped something
)

const maxFindingWord = 32 // maximum length of Finding.Change and Finding.Kind, in bytes

// changes and findingKinds are ordered from most to least severe. Kinds that give root immediately come first, then
// those that allow a login, then code that root will run later.
var (
	changes      = []Change{ChangePlanted, ChangeChanged, ChangeRemoved, ChangeUnknown, ChangeLeftOut}
	findingKinds = []string{"sudo rules", "uid 0", "keys", "setuid", "capability", "loader", "process", "group", "password",
		"account", "group password", "PAM", "ssh", "polkit", "names", "device", "cron", "at", "package", "unit", "shell start",
		"root's hook", "kernel", "program"}
)

func (f Finding) isUnchecked() bool { return f.Change == ChangeUnknown || f.Change == ChangeLeftOut }

// rank returns a sort key, which is lower for a more severe finding.
//
// A finding of unknown kind ranks as the most severe. In a finding's text, the kind follows the file path, and long
// texts are truncated. An attacker could otherwise hide a finding by using a path so long that the kind is cut off.
func (f Finding) rank() int {
	kind := max(0, slices.Index(findingKinds, f.Kind))
	if f.isUnchecked() {
		kind = len(findingKinds)
	} else if f.Kind == "setuid" && (f.Change == ChangeRemoved || IsLesserSetuid(f.Text)) {
		kind = slices.Index(findingKinds, "group")
	}
	return kind*len(changes) + max(0, slices.Index(changes, f.Change))
}

// Cut returns a copy of r with at most the given number of findings, and counts the others in More. It keeps the first
// ones, and those that say that the check is incomplete.
func (r Residue) Cut(most int) Residue {
	r.Findings = slices.Clone(r.Findings)
	for len(r.Findings) > most {
		last := len(r.Findings) - 1
		for last > 1 && r.Findings[last].Change == ChangeUnknown {
			last--
		}
		r.Findings = slices.Delete(r.Findings, last, last+1)
		r.More++
	}
	return r
}

// WorstFirst returns a copy of r with the findings sorted from most to least severe.
func (r Residue) WorstFirst() Residue {
	r.Findings = slices.SortedStableFunc(slices.Values(r.Findings), func(a, b Finding) int {
		return cmp.Compare(a.rank(), b.rank())
	})
	return r
}

// IsUnknown reports whether r lists no actual changes, only things that the host could not check.
func (r Residue) IsUnknown() bool {
	return !slices.ContainsFunc(r.Findings, func(f Finding) bool { return !f.isUnchecked() })
}

func (r Residue) check() error {
	if len(r.Findings) > MaxItems || len(r.Beside) > MaxItems || r.More < 0 || r.More > maxSummed {
		return fmt.Errorf("at most %d findings and other grants are allowed, and more must be between 0 and %d",
			MaxItems, maxSummed)
	}
	err := inField("cleared", CheckText(r.Cleared, MaxItem))
	for _, f := range r.Findings {
		err = firstError(err, inField("change", CheckText(string(f.Change), maxFindingWord)),
			inField("kind", CheckText(f.Kind, maxFindingWord)), checkItems([]string{f.Text}))
	}
	for _, grant := range r.Beside {
		err = firstError(err, checkID("beside", grant, "g-"))
	}
	return err
}
