package seeded

import (
	"math/rand/v2"
	"sync"
)

// keptValues bounds the memory of a long run. A value that was dropped too early is built again.
const keptValues = 64

// Shared returns a function that gives the same value to size consecutive seeds. It is for a fixture that costs more
// than a case. The value depends only on the seed, so one case can still be repeated. Cases must not change it.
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
