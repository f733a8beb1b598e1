package seeded

import "slices"

// Shrink minimises a failing list of steps: the result still fails, but passes if any one step is removed. The steps
// keep their order. fails must return true for the whole list, and must accept any subsequence.
func Shrink[Step any](steps []Step, fails func([]Step) bool) []Step {
	for size := max(len(steps)/2, 1); size > 0; {
		before := len(steps)
		for end := len(steps); end > 0; end -= size {
			if fewer := slices.Concat(steps[:max(end-size, 0)], steps[end:]); fails(fewer) {
				steps = fewer
			}
		}
		if size > 1 || len(steps) == before {
			size /= 2
		}
	}
	return steps
}
