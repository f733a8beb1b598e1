package statement

import (
	"cmp"
	"regexp"
	"strconv"
	"sync"
)

// durationUnits lists the units of durations, largest first.
var durationUnits = []struct {
	letter string
	length Seconds
}{{"d", Day}, {"h", 3600}, {"m", 60}, {"s", 1}}

// Text writes a duration as 45s, 1h30m or 2d4h.
func (d Seconds) Text() string {
	written := ""
	for _, unit := range durationUnits {
		if d >= unit.length {
			written += strconv.FormatInt(int64(d/unit.length), 10) + unit.letter
			d %= unit.length
		}
	}
	return cmp.Or(written, "0s")
}

// TextInOneUnit writes a duration as policy.yaml has it, in the largest unit that divides it: 90s, 90m, 4h.
func (d Seconds) TextInOneUnit() string {
	for _, unit := range durationUnits {
		if d != 0 && d%unit.length == 0 {
			return strconv.FormatInt(int64(d/unit.length), 10) + unit.letter
		}
	}
	return "0s"
}

// durationForm is compiled on first use, because pim-ssh starts before every ssh connection.
var durationForm = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:(\d{1,7})d)?(?:(\d{1,7})h)?(?:(\d{1,7})m)?(?:(\d{1,7})s)?$`)
})

// ParseDuration parses whole numbers with units in descending order, such as 90m, 1h30m or 2d. The caller checks the
// range.
func ParseDuration(written string) (d Seconds, ok bool) {
	counts := durationForm().FindStringSubmatch(written)
	if counts == nil || written == "" {
		return 0, false
	}
	for i, unit := range durationUnits {
		count, _ := strconv.Atoi(counts[i+1]) // 0 for a unit that is left out
		d += Seconds(count) * unit.length
	}
	return d, true
}
