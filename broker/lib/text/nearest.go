package text

import "slices"

// Nearest returns the candidate with the smallest edit distance from a mistyped word. The distance may be at most 3,
// and at most a third of the word's length, rounded up. Ties go to the first candidate in alphabetical order.
func Nearest(word string, candidates []string) (string, bool) {
	limit := min(3, (len(word)+2)/3)
	best := ""
	found := false
	for _, candidate := range slices.Sorted(slices.Values(candidates)) {
		if d := distance(word, candidate); d <= limit && candidate != word {
			best = candidate
			found = true
			limit = d - 1
		}
	}
	return best, found
}

// distance counts the letters to insert, delete, replace or swap with their neighbour to get from a to b.
func distance(a, b string) int {
	before := []int(nil)
	row := make([]int, len(b)+1)
	next := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}

	for i := range len(a) {
		next[0] = i + 1
		for j := range len(b) {
			replace := row[j]
			if a[i] != b[j] {
				replace++
			}
			next[j+1] = min(replace, row[j+1]+1, next[j]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				next[j+1] = min(next[j+1], before[j-1]+1)
			}
		}
		before = slices.Clone(row)
		row, next = next, row
	}
	return row[len(b)]
}
