package statement

import (
	"fmt"
	"slices"
)

// Drill announces that the listed custodians are about to test break-glass access on a host. It gives no access, and
// only changes the alerts that the test raises. It requires rules version 6.
type Drill struct {
	Head       `json:",embed"`
	On         HostName `json:"on"`
	Custodians []Person `json:"custodians"` // sorted, unique
}

func (Drill) kind() Kind { return KindDrill }

func (d Drill) check() error {
	return firstError(d.Head.check(KindDrill, byPerson), checkParses("on", d.On, ParseHostName),
		checkSorted("custodians", d.Custodians, 1, maxEntered, ParsePerson))
}

// MaxSpanned is how many break-glass sessions one review can close.
const MaxSpanned = 2000

// BreakglassSpan selects the break-glass sessions that one review covers: all unreviewed sessions that were reported in
// the events from index First to index Last.
//
// The audit log stores a copy of the review for each session, so a range is used rather than a list to keep the review
// small.
type BreakglassSpan struct {
	First  uint64   `json:"first"`
	Last   uint64   `json:"last"`
	Except []uint64 `json:"except,omitempty"` // event indexes to leave out of the range; sorted and unique
}

// Has reports whether an event index is within the range and not listed in s.Except.
func (s BreakglassSpan) Has(index uint64) bool {
	_, excepted := slices.BinarySearch(s.Except, index)
	return s.First <= index && index <= s.Last && !excepted
}

func (s BreakglassSpan) check() error {
	if s.Last < s.First || len(s.Except) > MaxListed {
		return fmt.Errorf("review: span: first must not be greater than last, and at most %d exceptions are allowed", MaxListed)
	}
	before := s.First
	for _, index := range s.Except {
		if index <= before || index >= s.Last {
			return fmt.Errorf("review: span: except %d: the indexes must be in ascending order and between first and last", index)
		}
		before = index
	}
	return nil
}

// SumOfBreakglass returns a hash that binds a review to exactly the reports that the reviewer saw. They must be in audit
// log order.
func SumOfBreakglass(reports []Hash) Hash {
	all := []byte("entries\n")
	for _, report := range reports {
		all = append(all, report[:]...)
	}
	return HashOf(all)
}
