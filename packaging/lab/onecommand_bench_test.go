//go:build lab && slow

package lab

import (
	"testing"
	"time"

	"pim-ssh/packaging/test/wait"
)

// BenchmarkOneCommand measures pim-ssh run with a role that needs no approval. The floor is a login with plain ssh under
// a grant that is already open.
func BenchmarkOneCommand(b *testing.B) {
	s := newCommandLab(b)
	s.pim(b, "alice", "login", "--setup").Want(b, 0)
	s.grant(b, "alice", "shell@db1", "1h")
	wait.Within(b, "db1 to know the new roles", timeout, func() bool { return s.run(b, "true").Code == 0 })

	var took, floor []time.Duration
	for range max(b.N, 15) {
		took = append(took, s.run(b, "true").Want(b, 0).Took)
		s.awaitOneGrant(b)
		floor = append(floor, s.ssh(b, "alice", "postgres@db1", "true").Want(b, 0).Took)
	}
	report(b, "run", took, floor)
}

// awaitOneGrant waits until db1 has ended the command's grant, so that this work does not slow the next login.
func (s commandLab) awaitOneGrant(b *testing.B) {
	wait.Within(b, "the end of the command's grant", timeout, func() bool {
		return s.host(b, "find /sys/fs/cgroup -type d -name 'pim-g-*.service' | sed 's,.*/,,' | sort -u | wc -l") == "1\n"
	})
}
