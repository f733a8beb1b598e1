package statement

import (
	"fmt"
	"maps"
	"slices"
)

// CheckLabels checks a host's labels: at most 64, names ^[a-z][a-z0-9._-]{0,62}$, values of 1 to 63 letters, digits and
// . _ -.
func CheckLabels(labels map[string]string) error {
	if len(labels) > MaxLabels {
		return fmt.Errorf("labels: %d given, but at most %d are allowed", len(labels), MaxLabels)
	}
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		value := labels[name]
		if !matches(name, lower, lower+digits+"._-", 63) {
			return fmt.Errorf("label %.80q: expected a lower-case letter followed by at most 62 characters from a-z 0-9 . _ -", name)
		}
		if value == "" || len(value) > 63 || !only(value, labelValue) {
			return fmt.Errorf("label %s: value %.80q: expected 1 to 63 characters from letters, digits and . _ -", name, value)
		}
	}
	return nil
}

const labelValue = lower + "ABCDEFGHIJKLMNOPQRSTUVWXYZ" + digits + "._-"

// ParseAddress accepts addresses that ssh clients can dial: names, IPv4, IPv6 and [host]:port, in lower case.
func ParseAddress(s string) (string, error) {
	if !matches(s, lower+digits+":[", lower+digits+".:-]", 253) {
		return "", fmt.Errorf("%.80q: expected a lower-case host name, an IP address or [host]:port", s)
	}
	return s, nil
}
