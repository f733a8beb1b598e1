package seeded

import (
	"math/rand/v2"
	"sync"
)

// keptValues is how many fixtures Shared caches, to limit memory in a long run. An evicted fixture is rebuilt if
// needed.
const keptValues = 64

// Shared returns a function through which test cases share an expensive fixture. With a size of 10, for example, seeds
// 0 to 9 share one fixture and seeds 10 to 19 share the next. Use it when building the fixture costs more than running
// a case.
//
// Cases must not modify the fixture. It depends only on the seed, so a single case can still be repeated.
func Shared[T any](size uint64, build func(*rand.Rand) T) func(*Case) T {
	var mu sync.Mutex
	values := map[uint64]func() T{}
	return func(c *Case) T {
		group := c.Seed / size
		mu.Lock()
		value, isKept := values[group]
		if !isKept {
			value = sync.OnceValue(func() T { return build(rand.New(rand.NewPCG(group, 2))) })
			values[group] = value
			delete(values, group-keptValues)
		}
		mu.Unlock()
		return value()
	}
}
