package hook

import (
	"fmt"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/rules/fsm"
)

func TestConcurrentHookCallsAreLimitedPerUserAndPerHook(t *testing.T) {
	var h Caller
	var releases []func()
	fill := func(person func(int) fsm.Holder, url func(int) string) int {
		for n := 0; ; n++ {
			release, err := h.slots.take(person(n), url(n))
			if broker.KindOf(err) == broker.Unavailable {
				return n
			}
			releases = append(releases, release)
		}
	}
	anybody := func(n int) fsm.Holder { return fsm.Holder(fmt.Sprint("p", n)) }
	anyURL := func(n int) string { return fmt.Sprint(n) }
	if n := fill(func(int) fsm.Holder { return "alice" }, anyURL); n != hooksPerPerson {
		t.Errorf("one person has %d slots", n)
	}
	if n := fill(anybody, func(int) string { return "hangs" }); n != hooksPerURL || h.Used() != 1 {
		t.Errorf("one hook has %d slots, and %v is used", n, h.Used())
	}
	fill(anybody, anyURL)
	if len(releases) != hooksAtOnce {
		t.Errorf("%d slots in all", len(releases))
	}
	for _, release := range releases {
		release()
	}
	if h.Used() != 0 || h.slots.byPerson.Total() != 0 {
		t.Errorf("%v of the limit and %d slots stay taken", h.Used(), h.slots.byPerson.Total())
	}
}
