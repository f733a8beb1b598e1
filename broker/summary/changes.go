package summary

import (
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// Neutral replaces the hosts' word "planted" with "added", because most changes are innocent. JSON keeps the hosts' word.
func Neutral(r statement.Residue) statement.Residue {
	r.Findings = slices.Clone(r.Findings)
	for i, f := range r.Findings {
		if rest, isAdded := strings.CutPrefix(f.Text, string(statement.ChangePlanted)+": "); isAdded {
			r.Findings[i].Text = "added: " + rest
		}
	}
	return r
}

// otherAuthors returns a suffix for a list of changes that may have been made under other grants.
func otherAuthors(r statement.Residue) string {
	if r.BesideText() == "" {
		return ""
	}
	return "; the author is unknown, because other grants were open: " + r.BesideText()
}

// ShownWhat is an event's field What, as text for people.
func ShownWhat(e Event) string {
	found := e.Report().LeftBehind()
	if len(found.Findings) == 0 {
		return e.What
	}
	shown := Neutral(statement.Residue{Findings: found.Findings, More: found.More, Cleared: found.Cleared})
	return strings.Replace(e.What, residueText(found), residueText(shown)+otherAuthors(found), 1)
}

// Changes is the field Residue, as text for people.
func (a *Access) Changes() []string { return a.changes }
