package hoststate

import (
	"fmt"
	"strings"
)

// SkewText is the text of a host's finding clock_skew. It is a format of release 0.2.0, and must not change: the signed
// report of a host has the seconds nowhere else, and brokers of that release read them from it.
const SkewText = "this clock is %+d s from the clock of the last broker that answered"

var skewItem = "clock_skew: clock: " + strings.Replace(SkewText, "%+d", "%d", 1)

// SkewIn returns by how many seconds a host's clock is ahead, if an item of its report is the finding clock_skew.
func SkewIn(item string) (seconds int64, found bool) {
	n, _ := fmt.Sscanf(item, skewItem, &seconds)
	return seconds, n == 1
}
