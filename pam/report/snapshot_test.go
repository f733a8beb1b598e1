//go:build root

package report

import (
	"os"
	"testing"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest/mounttest"
)

func TestHostRepeatedlyRevertedToVMSnapshotLosesNoNewReport(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	h := newDiskHost(t)
	h.Close()
	snapshot := t.TempDir()
	h.must(os.CopyFS(snapshot, os.DirFS(h.agentDir.Path())))
	for day := 1; day <= 5; day++ {
		h.must(os.RemoveAll(h.agentDir.Path()))
		h.must(os.CopyFS(h.agentDir.Path(), os.DirFS(snapshot)))
		h.reboot()
		h.outbox.clock.Wall = func() time.Time { return time.Now().AddDate(0, 0, day) }
		h.add(statement.SessionOpened, 2)
		h.sendEverything()
		if len(h.taken) != 2*day {
			t.Fatalf("on day %d the brokers have %q", day, h.sessions())
		}
		h.Close()
	}
}
