package main

import (
	"fmt"
	"slices"
	"time"
)

const (
	signingTime = 30 * time.Second // pim-ssh approve is killed after this, because a slow broker could delay its signature
	minValidity = time.Minute      // the time allowed for an approval to reach a broker
	minDuration = time.Minute      // a grant is never shortened to less than this
	// A request that starts further ahead than this is not approved yet, because the schedule may change.
	maxLeadTime  = time.Hour
	maxOpenEnded = time.Hour // the longest grant during a shift that has no end
)

// approval holds the values of `pim-ssh approve --for` and `--valid`.
type approval struct {
	duration time.Duration
	valid    time.Duration
}

// fitToShift returns an approval whose grant cannot outlast the requester's current shift.
//
// An approval can limit how long a grant lasts, but cannot set its end time. The grant starts at the requested time or
// with the last required approval, whichever is later, so a slow second approver could push it past the shift. To
// prevent that, our approval expires at the last moment at which the grant can start and still end within the shift.
func fitToShift(r request, shifts []shift, now time.Time) (approval, error) {
	signedBy := now.Add(signingTime)
	start := latest(r.FiledAt, r.StartsAt, signedBy.Add(minValidity))
	var end time.Time
	for _, s := range shifts {
		if s.user != r.User {
			continue
		}
		if s.isOpenEnded {
			s.end = start.Add(maxOpenEnded)
		}
		end = latest(end, s.end)
	}

	switch {
	case !end.After(now):
		return approval{}, fmt.Errorf("%s is not on call, or has another name in the schedule: %s", r.User, describeShifts(shifts))
	case start.Sub(now) > maxLeadTime:
		return approval{}, fmt.Errorf("it does not start until %s", start.Format(time.RFC3339))
	case end.Sub(start) < minDuration:
		return approval{}, fmt.Errorf("the shift of %s ends at %s", r.User, end.Format(time.RFC3339))
	}

	duration := min(time.Duration(r.Seconds)*time.Second, end.Sub(start))
	lastStart := end.Add(-duration)
	return approval{duration: duration, valid: min(lastStart.Sub(signedBy), maxLeadTime)}, nil
}

func latest(times ...time.Time) time.Time {
	return slices.MaxFunc(times, time.Time.Compare)
}
