package server

import "pim-ssh/broker/statement"

// pageBytes limits an answer that may hold many policies, which no count of items can do: callers read only so much,
// and wait only so long.
const pageBytes = 2 * statement.MaxPolicy

// hostsPerPage is how many hosts one answer lists. Each takes 2 to 3 KB.
const hostsPerPage = 10_000

// firstPage returns as many items as fit into pageBytes, and at least two: a caller that asks for the last one again
// still gets ahead.
func firstPage[T any](items []T, size func(T) int) []T {
	total := 0
	for i, item := range items {
		total += size(item)
		if total > pageBytes && i >= 2 {
			return items[:i]
		}
	}
	return items
}
