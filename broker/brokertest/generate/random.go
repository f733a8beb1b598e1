package generate

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"pim-ssh/broker/statement"
)

// Start is the base time for all generated cases.
const Start statement.Time = 1799049600 // 2027-01-04T08:00:00Z

// Generated times and durations are mostly multiples of ten minutes (step). That makes boundary cases likely, in which
// two time limits coincide exactly.
const (
	minute statement.Seconds = 60
	step                     = 10 * minute
	hour                     = 60 * minute
)

// Pick returns one of the items, or the zero value if there are none.
func Pick[T any](r *rand.Rand, items ...T) (item T) {
	if len(items) == 0 {
		return item
	}
	return items[r.IntN(len(items))]
}

// Chance returns true with the given probability in percent.
func Chance(r *rand.Rand, percent int) bool { return r.IntN(100) < percent }

// Near returns a limit itself, or the second before or after it.
func Near[T ~int64 | ~int](r *rand.Rand, limit T) T { return limit + T(r.IntN(3)-1) }

// Moment returns a random time in the three hours after Start. The time is on a ten-minute mark, or one second before
// or after it.
func Moment(r *rand.Rand) statement.Time {
	return Start.Add(statement.Seconds(r.IntN(18))*step + Pick[statement.Seconds](r, 0, 0, 0, -1, 1))
}

// some returns count different items, in random order.
func some[T any](r *rand.Rand, count int, items ...T) []T {
	items = slices.Clone(items)
	r.Shuffle(len(items), func(i, j int) { items[i], items[j] = items[j], items[i] })
	return items[:min(count, len(items))]
}

// prefer returns the items that fit, or all of them if none does.
func prefer[T any](items []T, fits func(T) bool) []T {
	if fitting := only(items, fits); len(fitting) > 0 {
		return fitting
	}
	return items
}

func only[T any](items []T, fits func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !fits(item) })
}

func without[T comparable](items []T, unwanted T) []T {
	return only(items, func(item T) bool { return item != unwanted })
}

// when returns the value if has is true, and otherwise the zero value.
func when[T any](has bool, value T) (zero T) {
	if has {
		return value
	}
	return zero
}

func sortedKeys[K ~string, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

func nonce(r *rand.Rand) string { return fmt.Sprintf("%016x%016x", r.Uint64(), r.Uint64()) }

func randomHash(r *rand.Rand) statement.Hash { return statement.HashOf([]byte(nonce(r))) }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
