package reader

import (
	"slices"
	"testing"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditor/archive"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// loseArchive makes a selection treat the first size events as archived, in an archive that cannot be opened.
func loseArchive(s *Selection, size uint64) {
	needsArchive := func(summary.Lookup, []uint64) ([]uint64, error) { return nil, ErrNeedsArchive }
	s.log.dropped = dropped{Archive: statement.Archive{Size: size, Until: must(s.event(size - 1)).Head().At}, eventsFor: needsArchive,
		size:    func() (uint64, error) { return size, nil },
		archive: func() (*archive.Archive, error) { return nil, ErrNeedsArchive }}
	s.across = &acrossIndex{auditLog: s.log}
	for index := range uint64(2) { // the archive snapshot has the policy and the host's enrolment
		s.across.kept = append(s.across.kept, carryover.Kept{Index: index, Leaf: must(s.auditLog.Leaf(index))})
	}
}

func TestSearchForEventsBeforeTheAuditedPeriodFindsEachOneOnce(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	var opened []statement.Time
	for _, user := range []statement.Person{"alice", "erin", "erin", "alice", "alice"} {
		opened = append(opened, h.Now)
		h.open(user, "db1")
		h.passDays(20)
	}
	wanted := []summary.Question{{Person: "alice"}, {Role: "db-admin", Since: opened[2]}}
	firstKept := slices.IndexFunc(h.Events, func(e event.Event) bool { return e.Head().At > opened[0].Add(statement.Day) })

	for name, c := range map[string]struct {
		noIndex, isArchiveLost bool
		want                   []statement.Time
	}{
		"with an index":       {want: []statement.Time{opened[0], opened[2], opened[3]}},
		"without an index":    {noIndex: true, want: []statement.Time{opened[0], opened[2], opened[3]}},
		"without the archive": {isArchiveLost: true, want: []statement.Time{opened[2], opened[3]}},
	} {
		s := h.selection(t, Selection{Question: summary.Question{Since: opened[4]}, NoIndex: c.noIndex}, h.serveAll(t, h.Events))
		must(s.EachVerified(t.Context(), func(event.Event, summary.Event) error { return nil }))
		if c.isArchiveLost {
			loseArchive(s, uint64(firstKept))
		}

		var got []statement.Time
		isWhole, err := s.EachEarlier(wanted, func(e event.Event, row summary.Event) {
			if _, is := e.(*event.GrantOpened); is {
				got = append(got, row.At)
			}
		})
		slices.Sort(got)
		if err != nil || isWhole == c.isArchiveLost || !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, %t and the error %v; want %v", name, got, isWhole, err, c.want)
		}
		if grants, err := s.Grants(); err != nil || len(grants) != 1 {
			t.Errorf("%s: afterwards, the period has %d grants and the error %v", name, len(grants), err)
		}
	}
}
