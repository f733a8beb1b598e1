package hoststate

import (
	"fmt"
	"testing"
)

func TestSkewIsReadFromTheItemOfRelease020(t *testing.T) {
	const item = "clock_skew: clock: this clock is -30 s from the clock of the last broker that answered"
	if written := "clock_skew: clock: " + fmt.Sprintf(SkewText, -30); written != item {
		t.Errorf("hosts now write %q", written)
	}
	if seconds, found := SkewIn(item); seconds != -30 || !found {
		t.Errorf("got %d, %v", seconds, found)
	}
	if seconds, found := SkewIn("sudoers_include: /etc/sudoers: this clock is -30 s"); found {
		t.Errorf("another finding is read as %d s", seconds)
	}
}
