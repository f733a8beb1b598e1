//go:build lab && slow

package lab

import (
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// BenchmarkNewKeys measures a login and a sudo run under a grant, with the default key types. The floor is the newest
// release with its own defaults, which takes turns with it.
func BenchmarkNewKeys(b *testing.B) {
	labs := []fullLab{{labtest.Up(b, "--hosts", "1")}, upRelease(b, newestRelease.commit, "--hosts", "1")}
	for _, s := range labs {
		s.pim(b, "alice", "login", "--setup", "--no-sso").Want(b, 0)
		s.grant(b, "alice", "db-admin@db1", "1h", "bob")
		wait.Within(b, "alice's login", timeout, func() bool { return s.ssh(b, "alice", "postgres@db1", "true").Code == 0 })
	}

	const sudoRuns = 20
	for name, run := range map[string]func(fullLab) time.Duration{
		"login": func(s fullLab) time.Duration { return s.ssh(b, "alice", "postgres@db1", "true").Want(b, 0).Took },
		"sudo": func(s fullLab) time.Duration {
			return s.ExecAs(b, "db1", "alice", "sh", "-ec", strings.Repeat("sudo -n -u postgres true;", sudoRuns)).Want(b, 0).Took / sudoRuns
		},
	} {
		for range 5 {
			b.Run(name, func(b *testing.B) {
				var took [2][]time.Duration
				for i := range 30 {
					took[i%2] = append(took[i%2], run(labs[i%2]))
				}
				report(b, name, took[0], took[1])
			})
		}
	}
}
