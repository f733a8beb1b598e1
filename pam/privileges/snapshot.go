package privileges

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"pim-ssh/pam/plan"
)

// Machine is the machine that is read. Root is "/" except in tests. All fields are required.
type Machine struct {
	Hostname  string // as sudo knows it
	Root      string
	GrantOnly []string // accounts that only a grant opens: their shell start files are watched too
	Now       func() time.Time
	Limits    Limits
	Platform  plan.Platform
}

// Limits limit one scan.
type Limits struct {
	Files int           // how many files are read
	Bytes int64         // how much of one file is read; a larger file is compared by size and times
	Time  time.Duration // for the whole scan
}

// DefaultLimits are enough for a machine with half a million files.
func DefaultLimits() Limits { return Limits{Files: 600_000, Bytes: 1 << 20, Time: 2 * time.Minute} }

// Entry is the state of one path or line. Equal marks mean equal states.
type Entry struct {
	Kind   Kind   `json:"k"`
	Mark   string `json:"m"`           // a hash, which does not reveal the content
	Detail string `json:"d,omitempty"` // in words
}

// Kind says why something is watched.
type Kind string

// Snapshot is the state of everything that can give privileges. The key of an entry is a path, or a path and the name
// of a line in it.
type Snapshot struct {
	At      time.Time        `json:"at"`
	Entries map[string]Entry `json:"entries"`
	LeftOut []string         `json:"left_out,omitempty"` // what could not be read, or was too much to read
}

// Look is the result of one scan.
type Look struct {
	Enforcing bool                `json:"enforcing"` // when the scan began
	Snapshot  Snapshot            `json:"print"`
	Standing  []StandingPrivilege `json:"standing"`
	Failed    []string            `json:"failed,omitempty"` // errors of StandingPrivileges
}

// TakeSnapshot reads the machine. It fails only if the accounts cannot be read. LeftOut has everything else that is
// missing.
func (m Machine) TakeSnapshot(ctx context.Context) (Snapshot, error) {
	ctx, stop := context.WithTimeout(ctx, m.Limits.Time)
	defer stop()
	l := m.newScan()
	accounts, err := m.Accounts()
	if err != nil {
		return Snapshot{}, err
	}
	l.accounts()
	for _, w := range watched(m.Platform) {
		for _, path := range w.paths {
			l.paths(ctx, w.kind, path, m.Limits.Files)
		}
	}
	l.homes(ctx, accounts)
	l.programs(ctx)
	l.dropEndedGrants()
	return Snapshot{At: m.Now().UTC().Truncate(time.Second), Entries: l.entries, LeftOut: l.leftOut}, nil
}

// Diff returns the differences of two snapshots as lines "planted|changed|removed: subject: detail", sorted by subject.
func Diff(before, after Snapshot) []string {
	subjects := map[string]bool{}
	for s := range before.Entries {
		subjects[s] = true
	}
	for s := range after.Entries {
		subjects[s] = true
	}
	var lines []string
	for _, s := range slices.Sorted(maps.Keys(subjects)) {
		old, had := before.Entries[s]
		now, has := after.Entries[s]
		switch {
		case !had:
			lines = append(lines, formatLine("planted", s, now.description()))
		case !has:
			lines = append(lines, formatLine("removed", s, old.description()))
		case old.Mark != now.Mark && old.Detail == now.Detail:
			lines = append(lines, formatLine("changed", s, now.description()))
		case old.Mark != now.Mark:
			lines = append(lines, formatLine("changed", s, now.description()+", was "+old.Detail))
		}
	}
	return lines
}

func (e Entry) description() string {
	if e.Detail == "" {
		return string(e.Kind)
	}
	return string(e.Kind) + ", " + e.Detail
}

func formatLine(what, subject, detail string) string {
	return what + ": " + printableField(subject) + ": " + Printable(detail)
}

// Printable escapes everything that is not printable, so that foreign text fits on one line.
func Printable(text string) string {
	quoted := fmt.Sprintf("%q", text)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}

// printableField is Printable for a field before another field: it also escapes the separator.
func printableField(text string) string { return strings.ReplaceAll(Printable(text), ": ", `:\x20`) }
