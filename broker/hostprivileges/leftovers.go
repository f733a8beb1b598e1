package hostprivileges

import "pim-ssh/broker/statement"

// Residue is the full list of changes that a host found left behind after a grant. The Items method shortens it to fit
// into a report, and statement.Report.LeftBehind parses that report.
type Residue struct {
	Findings []string // each formatted by the Line function
	Cleared  string   // why the grant cannot have caused the findings; empty if it may have
	Beside   string   // other grants that may have caused the findings
}

// Items returns the findings as report items, dropping the least serious to stay within the given limit. The limit must
// be at least 4.
func (r Residue) Items(most int) []string {
	found := statement.Residue{Cleared: r.Cleared}
	if r.Beside != "" {
		found.Beside = []string{r.Beside}
	}
	room := most - len(found.Items())
	for _, line := range r.Findings {
		found.Findings = append(found.Findings, statement.ParseFinding(line))
	}
	found = found.WorstFirst()
	if len(found.Findings) > room {
		found.More = len(found.Findings) - (room - 1)
		found.Findings = found.Findings[:room-1]
	}
	return found.Items()
}
