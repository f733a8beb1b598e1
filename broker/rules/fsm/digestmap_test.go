package fsm

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"pim-ssh/broker/statement"
)

func TestHashOfMapAlwaysEqualsHashOfItsSortedValues(t *testing.T) {
	var m digestMap[int]
	var hashing sync.WaitGroup
	defer hashing.Wait()
	random := rand.New(rand.NewPCG(1, 2))
	plain := map[int]statement.Hash{}
	for step := range 20_000 {
		switch key, value := random.IntN(500), random.IntN(2000); { // some values are equal
		case random.IntN(30) == 0 || step == 0:
			later := m.Later()
			want := ofSorted(slices.SortedFunc(maps.Values(plain), compareHashes))
			hashing.Go(func() {
				if later() != want {
					t.Errorf("another hash after %d steps", step)
				}
			})
		case random.IntN(3) == 0:
			m.Set(key, nil)
			delete(plain, key)
		default:
			m.Set(key, value)
			plain[key] = digestOf(value)
		}
	}
}
