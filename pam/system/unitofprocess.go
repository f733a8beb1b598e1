package system

import (
	"bytes"
	"strings"

	"pim-ssh/broker"
)

// unitPrefix is in the cgroup path of every process in a grant's unit.
var unitPrefix = []byte("/" + broker.Stem("").Principal())

// GrantOfProcess returns the grant in whose unit a process lives, and the name of its session there.
func GrantOfProcess(pid int) (broker.Stem, string, error) {
	var buffer [BufferSize]byte
	text, err := ReadFile(pid, "cgroup", &buffer)
	if err != nil || !bytes.Contains(text, unitPrefix) { // fast path: most callers are in no grant's unit
		return "", "", err
	}
	for line := range strings.Lines(string(text)) {
		parts := strings.Split(strings.TrimSpace(line), "/")
		for i, part := range parts {
			if stem, err := broker.ParseUnit(part); err == nil {
				return stem, strings.Join(parts[i+1:], "/"), nil
			}
		}
	}
	return "", "", nil
}

// GrantOfProcessOrParent is like GrantOfProcess, but tries the parent of a process that is in no grant's unit. Some
// programs, such as rootless podman, move to a cgroup of their own as soon as they start.
func GrantOfProcessOrParent(pid int) (broker.Stem, string, error) {
	stat, errStat := ReadStat(pid)
	stem, session, err := GrantOfProcess(pid)
	if stem == "" && errStat == nil {
		if stem, session, _ := GrantOfProcess(stat.Parent); stem != "" {
			return stem, session, nil
		}
	}
	return stem, session, err
}
