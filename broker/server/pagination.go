package server

import "pim-ssh/broker/statement"

// pageBytes limits a response that may contain many policy revisions, because clients limit a response's size and
// duration. Revisions vary too much in size for a limit on their number to work.
const pageBytes = 2 * statement.MaxPolicy

// hostsPerPage is how many hosts one answer lists. Each takes 2 to 3 KB.
const hostsPerPage = 10_000

// firstPage returns as many items as fit into pageBytes. It allows at least two, so that a client that starts each page
// with the previous page's last item still makes progress.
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
