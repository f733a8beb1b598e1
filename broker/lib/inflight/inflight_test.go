package inflight

import "testing"

func TestCounterEnforcesPerKeyAndTotalLimits(t *testing.T) {
	var c Counter[string]
	limits := Limits{Total: 3, PerKey: 2}
	var releases []func()
	for i, try := range []struct {
		key  string
		want bool
	}{{"a", true}, {"a", true}, {"a", false}, {"b", true}, {"c", false}} {
		release, ok := c.Take(try.key, limits)
		if ok != try.want {
			t.Fatalf("take %d, for %s: %t", i, try.key, ok)
		}
		if ok {
			releases = append(releases, release)
		}
	}
	if c.Total() != 3 || c.Busiest() != 2 {
		t.Errorf("%d taken, %d by one key", c.Total(), c.Busiest())
	}
	for _, release := range releases {
		release()
		release()
	}
	if c.Total() != 0 || len(c.byKey) != 0 {
		t.Errorf("%d slots and %v remain", c.Total(), c.byKey)
	}
	if _, ok := c.Take("a", Limits{}); ok {
		t.Error("limits of zero admit a caller")
	}
}
