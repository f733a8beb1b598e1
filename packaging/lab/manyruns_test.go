//go:build lab

package lab

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/go-json-experiment/json"

	"pim-ssh/packaging/lab/labtest"
)

// playbookRuns is how many sudo runs a large playbook makes on one host.
const playbookRuns = 1500

// grantSudo gives alice sudo as postgres on db1.
func (s fullLab) grantSudo(t testing.TB) (grant string) {
	grant = s.grant(t, "alice", "db-admin@db1", "1h", "bob")
	s.awaitSuccess(t, "db1", "alice", "sudo -n -u postgres true")
	return grant
}

// runMany has alice run `sudo true WORD-N` so many times, four at a time.
func (s fullLab) runMany(t testing.TB, word string, runs int) {
	loop := fmt.Sprintf("seq %d | xargs -P 4 -I N sudo -n -u postgres true %s-N", runs, word)
	s.BeginLab(t, "exec", "db1", "--as", "alice", "--", "sh", "-c", loop).Wait(t, 10*time.Minute).Want(t, 0)
}

// exportedRuns counts the rows of `audit export` for each command of runMany.
func (s fullLab) exportedRuns(t testing.TB, word string) map[string]int {
	rows := map[string]int{}
	for line := range strings.Lines(s.pim(t, "frank", "audit", "export").Want(t, 0).Out) {
		var row struct {
			Command string `json:"command"`
		}
		if err := json.Unmarshal([]byte(line), &row); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		if strings.HasPrefix(row.Command, "/usr/bin/true "+word+"-") {
			rows[row.Command]++
		}
	}
	return rows
}

// BenchmarkPlaybook measures from the end of the last of many sudo runs until an auditor's export has them all.
func BenchmarkPlaybook(b *testing.B) {
	s := fullLab{labtest.Up(b, "--hosts", "1")}
	s.grantSudo(b)
	s.runMany(b, "run", playbookRuns)
	last := time.Now()
	labtest.WaitFor(b, "all runs on record", 10*time.Minute, func() bool { return len(s.exportedRuns(b, "run")) == playbookRuns })
	b.ReportMetric(milliseconds(time.Since(last)), "on-record-ms")
}
