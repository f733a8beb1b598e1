package hostprivileges

import "pim-ssh/broker/statement"

// Leftovers is the full list of changes that a host found left behind after a grant. The Items method shortens it to fit
// into a report, and statement.Report.LeftBehind parses that report.
type Leftovers struct {
	Findings []string // each formatted by the Line function
	Cleared  string   // if set, explains why the changes cannot have been made under this grant
	Beside   string   // names other grants under which the changes may have been made
}

// Items formats the changes as the lines of a report. It returns no more than the given number of lines, which must be
// at least 4. If not all changes fit, the least serious are left out.
func (r Leftovers) Items(most int) []string {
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
		found = found.Cut(room - 1)
	}
	return found.Items()
}
