package reader

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker/auditor/drill"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/rules/alert"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
)

// MarkDrills sets the field Drill of the break-glass sessions that were only a drill. A filter may hide a drill's
// announcement and result, so it reads the minutes around each session. Without the archive, it may mark none.
func (s *Selection) MarkDrills(ctx context.Context, all []Grant) error {
	sessions := lists.Keep(all, func(g Grant) bool { return g.Kind == summary.ByBreakglass })
	slices.SortFunc(sessions, func(a, b Grant) int { return cmp.Compare(a.Events[0], b.Events[0]) })
	found, err := s.findDrills(ctx, sessions)
	if errors.Is(err, ErrNeedsArchive) {
		return nil
	}
	for _, session := range sessions {
		if d := found.Of(session.Events[0]); d != nil {
			session.Drill = fmt.Sprintf("drill, announced by %s at %s", d.By, d.At)
		}
	}
	return err
}

func (s *Selection) findDrills(ctx context.Context, sessions []Grant) (*drill.Finder, error) {
	found := drill.NewFinder()
	take := func(e event.Event) (err error) {
		_, isAnnouncement := e.(*event.DrillAnnounced)
		if !isAnnouncement && (len(found.Drills) == 0 || !claimedReport(e).What.Entry()) {
			return nil
		}
		if s.enrolments == nil {
			_, err = s.readEnrolments(ctx)
		}
		if row := summary.Of(e); err == nil && isGenuine(s.enrolments, e, row) {
			found.Add(e, row)
		}
		return err
	}

	var done uint64
	for _, session := range sessions {
		entered, err := s.event(session.Events[0])
		if err != nil {
			return found, err
		}
		start, errStart := s.firstAt(entered.Head().At.Add(-alert.DrillLife), 0)
		stop, errStop := s.firstAt(entered.Head().At.Add(alert.DrillLife+1), 0)
		if err := cmp.Or(errStart, errStop); err != nil {
			return found, err
		}
		if err := s.read(plan{start: max(start, done), stop: stop}, take); err != nil {
			return found, err
		}
		done = max(done, stop)
	}
	return found, nil
}
