package hostaddr

import (
	"strings"

	"pim-ssh/broker/statement"
)

// hostSet lists the characters allowed in a known_hosts address. It excludes patterns, markers, commas and spaces.
const hostSet = "abcdefghijklmnopqrstuvwxyz0123456789.:-[]"

// KnownHosts returns known_hosts lines with a host's keys for its names, addresses and [host]:port forms, one line per
// key. A name that ssh could read as a pattern, marker or second field is left out. Without a name or a key the result
// is empty, and ssh refuses.
func KnownHosts(names []string, keys []statement.Key) string {
	var safe []string
	for _, name := range names {
		if host, ok := strings.CutSuffix(name, "]:22"); ok {
			name = strings.TrimPrefix(host, "[") // for port 22, ssh looks up the bare host
		}
		if name != "" && len(name) <= 255 && name[0] != '-' && strings.Trim(name, hostSet) == "" {
			safe = append(safe, name)
		}
	}
	if len(safe) == 0 {
		return ""
	}

	var b strings.Builder
	for _, k := range keys {
		if _, err := statement.ParseKey(string(k)); err == nil {
			b.WriteString(strings.Join(safe, ",") + " " + string(k) + "\n")
		}
	}
	return b.String()
}
