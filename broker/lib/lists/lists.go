// Package lists has the few operations on slices and maps that the standard library lacks. Only AppendNew and GetOrAdd
// can modify their arguments. The other functions work on a copy, unlike slices.DeleteFunc and slices.Compact, so they
// are safe for lists that are shared, such as those in a policy or in the brokers' state.
package lists

import (
	"cmp"
	"maps"
	"slices"
)

// Keep returns a new list of the wanted items.
func Keep[T any](all []T, wanted func(T) bool) []T {
	return Drop(all, func(one T) bool { return !wanted(one) })
}

// Drop returns a new list without the unwanted items. The result is nil only if all is nil.
func Drop[T any](all []T, unwanted func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), unwanted)
}

// Without returns a new list of the items that are not among the excluded ones.
func Without[T comparable](all []T, excluded ...T) []T {
	isExcluded := map[T]bool{}
	for _, one := range excluded {
		isExcluded[one] = true
	}
	return Drop(all, func(one T) bool { return isExcluded[one] })
}

// AppendNew is like append, but skips the values that the list already has.
func AppendNew[T comparable](list []T, values ...T) []T {
	for _, value := range values {
		if !slices.Contains(list, value) {
			list = append(list, value)
		}
	}
	return list
}

// SortedSet returns a new list of the items, sorted and without duplicates. It returns nil if there are no items.
func SortedSet[T cmp.Ordered](all []T) []T {
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

// SortedKeys returns the keys of a map, sorted.
func SortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

// KeysOfBoth returns the keys that are in either map, sorted.
func KeysOfBoth[K cmp.Ordered, V any](a, b map[K]V) []K {
	return SortedSet(slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b)))
}

// GetOrAdd returns the map's value for a key. If there is none, it first adds a pointer to a zero value.
func GetOrAdd[K comparable, V any](m map[K]*V, key K) *V {
	if m[key] == nil {
		m[key] = new(V)
	}
	return m[key]
}
