package main

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/protocol/logtree"
)

// BenchmarkBackup runs the real command with one history archived and with ten times that, each with the same events
// behind it: into a new file, and into a directory that lacks one request.
func BenchmarkBackup(b *testing.B) {
	clusters := []*testCluster{withArchivedHistory(b, archivedOnce), withArchivedHistory(b, 10*archivedOnce)}
	daves := []*cliUser{clusters[0].joinedUser("dave"), clusters[1].joinedUser("dave")}
	_, key := daves[0].ageKey()
	backUp := func(i int, to string) float64 {
		begun := time.Now()
		daves[i].mustRun(0, "cluster", "backup", to, "--to", key)
		return time.Since(begun).Seconds() * 1000
	}
	for i, r := range clusters {
		r.must(os.Mkdir(daves[i].file("series"), 0o700))
		backUp(i, "series")
	}
	for n := 0; b.Loop(); {
		var whole, added [2][]float64
		for range 5 {
			for i, r := range clusters {
				n++
				answer, err := r.submit(r.as("erin"), r.newRequest("erin"))
				r.must(err)
				auditLog := r.as("frank").Record(b.Context())
				r.waitFor("the checkpoint", func() bool {
					text, _ := auditLog(logtree.PathCheckpoint)
					signed, _ := verifylog.OpenCheckpoint(r.deployment.Chain, text)
					return signed.Size > answer.Index
				})
				whole[i] = append(whole[i], backUp(i, fmt.Sprint("file", n)))
				added[i] = append(added[i], backUp(i, "series"))
			}
		}
		for i, prefix := range []string{"floor-", ""} {
			b.ReportMetric(slices.Sorted(slices.Values(whole[i]))[2], prefix+"backup-ms")
			b.ReportMetric(slices.Sorted(slices.Values(added[i]))[2], prefix+"added-ms")
		}
	}
}
