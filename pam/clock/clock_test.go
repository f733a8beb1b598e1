package clock

import (
	"testing"
	"time"

	"pim-ssh/broker/statement"
)

func TestDeadlineIsEarlierOfWallClockAndBootClock(t *testing.T) {
	for sentence, c := range map[string]struct{ wall, boot, left time.Duration }{
		"nothing happened":            {0, 0, time.Hour},
		"half the time went by":       {30 * time.Minute, 30 * time.Minute, 30 * time.Minute},
		"the wall clock was set on":   {50 * time.Minute, 0, 10 * time.Minute},
		"the wall clock was set back": {-2 * time.Hour, 59 * time.Minute, time.Minute},
		"set back over its beginning": {-100 * time.Hour, time.Hour, 0},
	} {
		t.Run(sentence, func(t *testing.T) {
			wall := time.Unix(2_000_000_000, 0)
			boot := 1000 * time.Hour
			clock := Clock{Wall: func() time.Time { return wall }, Boot: func() time.Duration { return boot }}
			d := clock.Deadline(statement.Time(2_000_003_600))
			wall = wall.Add(c.wall)
			boot = boot + c.boot
			if got := clock.Remaining(d); got != c.left {
				t.Errorf("%v left, want %v", got, c.left)
			}
		})
	}
}
