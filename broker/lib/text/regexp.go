package text

import (
	"regexp"
	"sync"
)

// LazyRegexp is regexp.MustCompile on first use. pim-ssh starts before every ssh connection, and would otherwise compile
// the expressions of all its commands each time.
func LazyRegexp(expr string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}
