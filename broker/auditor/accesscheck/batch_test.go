package accesscheck

import (
	"cmp"
	"regexp"
	"slices"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// inBatches merges each run of consecutive routine reports into one batch. It renumbers the reports so that every gap
// in the sequence numbers keeps its size.
func inBatches(reports []statement.Report) (batched []statement.Report) {
	for saved := uint64(0); len(reports) > 0; {
		first := reports[0]
		n := 1
		for ; first.What.IsRoutine() && first.Grant != "" && n < len(reports); n++ {
			if r := reports[n]; !r.What.IsRoutine() || r.Grant != first.Grant || r.Host != first.Host || r.Policy != first.Policy ||
				r.Sequence != first.Sequence+uint64(n) {
				break
			}
		}
		if n > 1 {
			first = brokertest.Batch(reports[:n]...)
		}
		first.Sequence -= saved
		batched = append(batched, first)
		reports = reports[n:]
		saved = saved + uint64(n-1)
	}
	return batched
}

// expectSameInBatches checks that the result is the same if the host sends its reports in batches, apart from the
// sequence numbers.
func (s *story) expectSameInBatches(t *testing.T, played, remarks string) {
	t.Helper()
	if len(s.signers) > 0 { // signers is keyed by sequence numbers, which batching changes
		return
	}
	single := s.reports
	defer func() { s.reports = single }()
	s.reports = inBatches(slices.SortedStableFunc(slices.Values(single), func(x, y statement.Report) int {
		return cmp.Compare(x.Sequence, y.Sequence)
	}))
	gotPlayed, got, texts := s.read()
	if gotPlayed != played || withoutNumbers(got) != withoutNumbers(remarks) {
		t.Errorf("in batches: played %q with %q, want %q with %q\n%q", gotPlayed, got, played, remarks, texts)
	}
}

var reportNumbers, forgeries = regexp.MustCompile(`reports-missing \d+-\d+`), regexp.MustCompile(`(forged, )+`)

// withoutNumbers removes from remarks what batching changes: the sequence numbers, and how often "forged" is repeated.
func withoutNumbers(remarks string) string {
	return forgeries.ReplaceAllString(reportNumbers.ReplaceAllString(remarks, "reports-missing"), "forged, ")
}
