package summary

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/statement"
)

// Neutral rewords a host's findings for people. JSON keeps the hosts' words.
func Neutral(r statement.Residue) statement.Residue {
	r.Findings = slices.Clone(r.Findings)
	for i, f := range r.Findings {
		r.Findings[i].Text = NeutralText(f)
	}
	return r
}

// ownFile matches a finding about pim-ssh's own configuration, which hosts report as a "root's hook".
var ownFile = text.LazyRegexp(`^\w+: /(etc|var/lib)/pim-ssh[/:]`)

// NeutralText returns a finding's text with "added" instead of "planted", because most changes are innocent, and with
// plain words for the kind "root's hook".
func NeutralText(f statement.Finding) string {
	kind := ": can run code as root"
	if ownFile().MatchString(f.Text) {
		kind = ": pim-ssh's configuration"
	}
	shown := strings.Replace(f.Text, ": root's hook", kind, 1)
	if rest, isAdded := strings.CutPrefix(shown, string(statement.ChangePlanted)+": "); isAdded {
		return "added: " + rest
	}
	return shown
}

// otherAuthors returns a suffix for a list of changes that may have been made under other grants.
func otherAuthors(r statement.Residue) string {
	if r.BesideText() == "" {
		return ""
	}
	return "; the author is unknown, because other grants were open: " + r.BesideText()
}

// storageDetail matches the parts of an event's text that describe only how brokers store things.
var storageDetail = text.LazyRegexp(`^(?:(restores the brokers from a backup), starting epoch \d+|(recorded session \S+) in \d+ chunks?)`)

// ShownWhat is an event's field What, as text for people.
func ShownWhat(e Event) string {
	found := e.Report().LeftBehind()
	if len(found.Findings) == 0 {
		return storageDetail().ReplaceAllString(e.What, "$1$2")
	}
	shown := Neutral(statement.Residue{Findings: found.Findings, More: found.More, Cleared: found.Cleared})
	return strings.Replace(e.What, leftoversText(found), leftoversText(shown)+otherAuthors(found), 1)
}

// Changes is the field Residue, as text for people.
func (a *Access) Changes() []string { return a.changes }
