package text

import (
	"fmt"
	"strconv"
	"strings"
)

var sizeUnits = []struct {
	name  string
	bytes int64
}{{"GB", 1e9}, {"MB", 1e6}, {"kB", 1e3}}

// Size writes a number of bytes in the largest unit that divides it: 500kB, 100MB, 2GB.
func Size(bytes int64) string {
	for _, unit := range sizeUnits {
		if bytes%unit.bytes == 0 {
			return fmt.Sprint(bytes/unit.bytes, unit.name)
		}
	}
	return fmt.Sprint(bytes, " bytes")
}

// ParseSize reads a whole number above 0 with one of the units kB, MB and GB.
func ParseSize(written string) (bytes int64, ok bool) {
	for _, unit := range sizeUnits {
		number, has := strings.CutSuffix(written, unit.name)
		if n, err := strconv.ParseUint(number, 10, 32); has && err == nil && n > 0 {
			return int64(n) * unit.bytes, true
		}
	}
	return 0, false
}
