package backoff

import (
	"context"
	"math"
	"slices"
	"testing"
	"time"
)

func TestBackoffDoublesUpToMaximumAndResets(t *testing.T) {
	p := Pauses{First: 3, Max: 20}
	got := []time.Duration{p.Next(), p.Next(), p.Next(), p.Next(), p.Next()}
	p.Reset()
	if got, want := append(got, p.Next()), []time.Duration{3, 6, 12, 20, 20, 3}; !slices.Equal(got, want) {
		t.Errorf("got %d, want %d", got, want)
	}
	if pause := p.After(math.MaxInt); pause != p.Max {
		t.Errorf("after very many failures the pause is %d", pause)
	}
}

func TestJitterVariesWithinItsBounds(t *testing.T) {
	var all []time.Duration
	for range 1000 {
		all = append(all, Jitter(100))
	}
	if least, most := slices.Min(all), slices.Max(all); least < 50 || most >= 150 || least == most {
		t.Errorf("from %d to %d", least, most)
	}
}

func TestSleepEndsWithItsContext(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if Sleep(ended, time.Hour) || !Sleep(t.Context(), 1) {
		t.Error("Sleep reports the wrong cause")
	}
}
