package seeded

import "slices"

// Shrink returns a list of steps that still fails, and that passes without any one of its steps. The steps keep their
// order. fails must be true of the whole list, and must accept any part of it.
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
