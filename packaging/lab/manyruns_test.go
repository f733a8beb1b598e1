//go:build lab && slow

package lab

import (
	"encoding/json/v2"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// playbookRuns is how many sudo runs a large playbook makes on one host.
const playbookRuns = 1500

// grantSudo gives alice sudo as postgres on db1.
func (s fullLab) grantSudo(t testing.TB) (grant string) {
	grant = s.grant(t, "alice", "db-admin@db1", "1h", "bob")
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres true")
	return grant
}

// runMany has alice run `sudo true WORD-N` on db1, for N from 1 to runs, four at a time.
func (s fullLab) runMany(t testing.TB, word string, runs int) {
	loop := fmt.Sprintf("seq %d | xargs -P 4 -I N sudo -n -u postgres true %s-N", runs, word)
	s.BeginLab(t, "exec", "db1", "--as", "alice", "--", "sh", "-c", loop).Wait(t, 10*time.Minute).Want(t, 0)
}

// exportedRuns returns the number of rows in `audit export` for each command that runMany ran with word.
func (s fullLab) exportedRuns(t testing.TB, word string) map[string]int {
	rows := map[string]int{}
	for line := range strings.Lines(s.pim(t, "frank", "audit", "export").Want(t, 0).Out) {
		var row struct {
			Command string `json:"command"`
		}
		if err := json.Unmarshal([]byte(line), &row); err != nil {
			t.Fatalf("cannot parse a row of audit export: %s: %v", line, err)
		}
		if strings.HasPrefix(row.Command, "/usr/bin/true "+word+"-") {
			rows[row.Command]++
		}
	}
	return rows
}

// sealedLog fills the audit log's last bundle with cancelled requests, so that b1 seals it. It returns the allocated bytes
// of all sealed bundles and their hashes, and the size of the same events before compression.
func (s fullLab) sealedLog(t testing.TB) (kept, uncompressed float64) {
	dir := filepath.Join(s.Tree(t, "b1"), "var/lib/pim-ssh/broker")
	events := len(s.log(t))
	bundles := (events + logtree.Width - 1) / logtree.Width
	for ; events < bundles*logtree.Width; events += 2 {
		s.pim(t, "alice", "cancel", s.ask(t, "alice", "db-admin@db1", "1h")).Ended(t)
	}
	for n := range bundles {
		bundle := fmt.Sprintf("%s/events/%03d.gz", dir, n)
		for _, path := range []string{bundle, fmt.Sprintf("%s/record/tile/0/%03d", dir, n)} {
			var stat syscall.Stat_t
			wait.Within(t, path, time.Minute, func() bool { return syscall.Stat(path, &stat) == nil })
			kept += float64(stat.Blocks * 512)
		}
		data, err := os.ReadFile(bundle)
		if err == nil {
			data, err = tiles.Inflate(data, tiles.MaxBundle)
		}
		if err != nil {
			t.Fatal(err)
		}
		uncompressed += float64(len(data))
	}
	return kept, uncompressed
}

// BenchmarkPlaybook measures from the end of the last of many sudo runs until an auditor's export has them all. It then
// measures what the broker keeps permanently. That is an upper bound, because all other events count towards the runs too.
func BenchmarkPlaybook(b *testing.B) {
	s := fullLab{labtest.Up(b, "--hosts", "1")}
	s.grantSudo(b)
	s.runMany(b, "run", playbookRuns)
	last := time.Now()
	wait.Within(b, "all runs on record", 10*time.Minute, func() bool { return len(s.exportedRuns(b, "run")) == playbookRuns })
	b.ReportMetric(milliseconds(time.Since(last)), "on-record-ms")
	kept, uncompressed := s.sealedLog(b)
	if found := len(s.exportedRuns(b, "run")); found != playbookRuns {
		b.Fatalf("the sealed audit log has %d of %d runs", found, playbookRuns)
	}
	b.ReportMetric(kept/playbookRuns, "kept-bytes-per-run")
	b.ReportMetric(uncompressed/playbookRuns, "uncompressed-bytes-per-run")
}
