package clock

import (
	"testing"
	"time"
)

func TestRateLimitCountsOnlyCallsThatItAllowedWithinThePeriod(t *testing.T) {
	var q Quota
	for _, step := range []struct {
		second time.Duration
		want   bool
	}{{0, true}, {30, true}, {59, false}, {60, true}, {89, false}, {90, true}} {
		if got := q.Take(step.second*time.Second, 2, time.Minute); got != step.want {
			t.Errorf("at second %d, Take returned %t, want %t", step.second, got, step.want)
		}
	}
}
