package archive

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func TestArchiveStaysUsableAfterOnePeriodsEventsAreLost(t *testing.T) {
	m := newMonthsLog(t)
	dir := t.TempDir()
	a, err := Open(t.Context(), placeAt(t, dir), m.Chain)
	must(t, err)
	must(t, a.AppendLost(t.Context(), m.auditLog.Source, m.auditLog.Signed, m.snapshotAt(m.ends[0])))
	a, err = m.fill(t.Context(), placeAt(t, dir), m.ends)
	must(t, err)
	size := a.Newest().Size
	withChangedFile(t, dir, "tile/entries/002.gz", remove, func() {
		if got := m.damagedFiles(dir, size); !slices.Equal(got, []string{ManifestName(1), "tile/entries/002.gz"}) {
			t.Errorf("got %q", got)
		}
	})
	if _, err := a.Source(t.Context())("tile/entries/000"); !errors.Is(err, ErrLost) {
		t.Errorf("a lost bundle: %v", err)
	}
	second := func(size uint64) summary.Lookup {
		at := m.snapshotAt(size).Until()
		return summary.Lookup{Question: summary.Question{Since: at, Until: at.Add(statement.Day), Host: "web1"}, First: size - 5, End: size}
	}
	for what, l := range map[string]summary.Lookup{"a lost time": second(m.ends[0]), "the time of an entry from then": second(m.ends[1]),
		"that entry": {Question: summary.Question{ID: "e-1@web1"}}, "an id that may have been there": {Question: summary.Question{ID: "g-aaaaaaaa"}}} {
		if _, err := a.EventsFor(t.Context(), l, size, nil); !errors.Is(err, ErrLost) {
			t.Errorf("%s: %v", what, err)
		}
	}
	found, err := a.EventsFor(t.Context(), second(size), size, nil)
	must(t, err)
	if !slices.Equal(found[:2], []uint64{0, 1}) || !bytes.Equal(a.Kept(0), m.leaves[0]) || !bytes.Equal(a.Kept(1), m.leaves[1]) {
		t.Errorf("a later time needs %v, and wants the policy and the enrolment from the carryover", found)
	}
}
