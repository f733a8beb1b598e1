package text

import (
	"fmt"
	"strings"
)

// Count returns "1 host" or "3 hosts". Refusals in the audit log contain it, so its output must not change.
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Join is strings.Join for names of any string type.
func Join[T ~string](names []T, separator string) string {
	return strings.Join(Strings(names), separator)
}

// Strings converts names to plain strings. The result is never nil.
func Strings[T ~string](names []T) []string {
	plain := make([]string, len(names))
	for i, name := range names {
		plain[i] = string(name)
	}
	return plain
}
