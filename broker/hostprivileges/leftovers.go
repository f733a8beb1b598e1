package hostprivileges

import "pim-ssh/broker/statement"

// Residue is what a host found after a grant, before it is cut to the size of a report. Readers of the report get a
// statement.Residue from its method LeftBehind.
type Residue struct {
	Findings []string // made by Line
	Cleared  string   // why the grant cannot have caused the findings; "": it may have
	Beside   string   // other grants that may have caused them
}

// Items returns at most most items, which must be 4 or more. Only the least serious findings are left out.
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
