package cli

import "slices"

// Keep returns the wanted items, and leaves the list unchanged.
func Keep[T any](all []T, wanted func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(one T) bool { return !wanted(one) })
}

// Without returns the items that are not among the excluded ones, and leaves the list unchanged.
func Without[T comparable](all []T, excluded ...T) []T {
	isExcluded := map[T]bool{}
	for _, one := range excluded {
		isExcluded[one] = true
	}
	return Keep(all, func(one T) bool { return !isExcluded[one] })
}
