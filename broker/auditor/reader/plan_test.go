package reader

import (
	"slices"
	"testing"

	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

// restoreAfterAWrongClock logs some events a year ahead, and then the restore that sets the log's time back.
func (h *signedHistory) restoreAfterAWrongClock(epoch uint64, events int) {
	now := h.Now
	h.Now = now.Add(365 * statement.Day)
	for range events {
		h.report("db1", 0, readinessReport(""))
	}
	h.Now = now
	body := statement.Restore{Head: h.Head(statement.KindRestore, "dave"), Epoch: epoch, Why: "wrong clocks",
		Size: uint64(len(h.Events)), Root: statement.HashOf(nil)}
	h.Add(&event.EpochBegun{Epoch: epoch, Rules: 8, Person: "dave", Proof: h.Sign(body, "dave")})
}

func TestSearchByTimeFindsPeriodDespiteMisdatedEvents(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	want := map[statement.Time]uint64{}
	for epoch, misdated := range []int{40, 3, 20, 0} {
		for range 3 {
			h.passDays(1)
			want[h.Now] = uint64(len(h.Events) - 1)
		}
		h.Now += 2 * hour
		h.restoreAfterAWrongClock(uint64(epoch+1), misdated)
	}
	logs := h.logsOf(t, h.serveAll(t, h.Events))
	for at, index := range want {
		for _, noIndex := range []bool{false, true} {
			s := Selection{Question: summary.Question{Since: at - hour, Until: at + hour}, NoIndex: noIndex}
			if err := s.Open(t.Context(), logs); err != nil {
				t.Fatal(err)
			}
			var got []uint64
			err := s.Each(func(_ event.Event, row summary.Event) error {
				got = append(got, row.Index)
				return nil
			})
			if err != nil || !slices.Equal(got, []uint64{index}) {
				t.Errorf("around %s, without the index %v: events %v, want %d: %v", at, noIndex, got, index, err)
			}
		}
	}
}
