//go:build root

package report

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/statement"
)

func TestRecordingHashesFillAtMostAQuarterOfTheReportQueue(t *testing.T) {
	a := newReportingHost(t)
	a.maxWaiting = 12
	var anchors []statement.Report
	for n := range 20 {
		r := newReport(statement.SessionRecorded, n+1)
		r.Anchor = &statement.Anchor{ID: statement.RecordingID(strings.Repeat("a", 26))}
		anchors = append(anchors, r)
	}
	a.Put(newReport(statement.SessionOpened, 1))
	for _, want := range []int{2, 0} {
		if saved, err := a.SaveWhatFits(anchors); saved != want || err != nil {
			t.Errorf("saved %d, want %d: %v", saved, want, err)
		}
	}
	a.save(newReport(statement.SessionClosed, 1))
	if diff := cmp.Diff([]string{"1 opened s-1", "2 recorded s-1", "3 recorded s-2", "4 closed s-1"}, waitingReports(t, a)); diff != "" {
		t.Error(diff)
	}
}

// onLog is a log writer that calls a function for each line.
type onLog func()

func (f onLog) Write(line []byte) (int, error) { f(); return len(line), nil }

// Readers look for a recording's session among the earlier reports.
func TestRecordingHashIsNotReportedBeforeItsSession(t *testing.T) {
	a := newReportingHost(t)
	anchor := newReport(statement.SessionRecorded, 1)
	saved := make(chan struct{})
	anchor.Anchor = &statement.Anchor{ID: statement.RecordingID(strings.Repeat("a", 26))}
	a.log = slog.New(slog.NewTextHandler(onLog(func() { // the session has left the queue, and has no number yet
		go func() {
			defer close(saved)
			if _, err := a.SaveWhatFits([]statement.Report{anchor}); err != nil {
				t.Error(err)
			}
		}()
		select {
		case <-saved:
		case <-time.After(time.Second / 2): // it waits, as it should
		}
	}), nil))
	a.Put(newReport(statement.SessionOpened, 1))
	a.Flush()
	<-saved
	if diff := cmp.Diff([]string{"1 opened s-1", "2 recorded s-1"}, waitingReports(t, a)); diff != "" {
		t.Error(diff)
	}
}

func TestBreakGlassRecordingsAreCollectedDuringTheSessionAndAtItsEnd(t *testing.T) {
	t.Parallel()
	a := newReportingHost(t)
	files := map[string]string{"spool/1": "at: 1000\nboot: boot-1\nservice: sshd\naccount: breakglass\nrecorded: 000001\n",
		"cgroup/system.slice/pim-breakglass@1-7.service/cgroup.procs": "", "recordings/seq": "000003",
		"recordings/00/00/01/log": "", "recordings/00/00/02/log": "", "recordings/00/00/03/log": ""}
	for _, want := range []string{"1 [/00/00/02 /00/00/03] false", "1 [/00/00/02] true"} {
		var got string
		a.breakglass.BreakglassFiles = breakglassFiles(t, files)
		a.breakglass.BreakglassFiles.Logs = func(entry uint64, dirs []string, isOver bool) {
			got = strings.ReplaceAll(fmt.Sprint(entry, dirs, isOver), a.breakglass.BreakglassFiles.Recordings, "")
		}
		a.breakglass.endReport(1)
		if got != want {
			t.Errorf("told %q, want %q", got, want)
		}
		files["spool/1.left"] = "at: 2000\nrecorded: 000002\n"
	}
}
