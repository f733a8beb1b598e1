//go:build root

package sealing

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
)

// writeLog creates an unfinished sudo I/O log with the given output, and returns its directory.
func writeLog(t *testing.T, output string) (dir string) {
	dir = t.TempDir()
	addTo(dir, "log", "1000:breakglass:root::/dev/pts/0:24:80\n/\n/bin/bash\n")
	addTo(dir, "log.json", `{"command": "/bin/bash", "runargv": ["-bash"], "ttyname": "/dev/pts/0", "lines": 24, "columns": 80}`)
	addToLog(dir, output)
	return dir
}

func addToLog(dir, output string) {
	addTo(dir, "ttyin", "password")
	addTo(dir, "ttyout", output)
	addTo(dir, "timing", fmt.Sprintf("3 0.1 8\n4 0.1 %d\n", len(output)))
}

func addTo(dir, name, text string) {
	f := must(os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600))
	defer f.Close()
	must(f.WriteString(text))
}

func (h *host) closeLog(dir string) { h.check(os.Chmod(filepath.Join(dir, "timing"), 0o400)) }

func TestBreakglassRecordingIsUploadedLiveAndResumesAfterRestart(t *testing.T) {
	t.Parallel()
	h := newHost(t, policy.RecordOn).start()
	dir := writeLog(t, "one ")
	h.BreakglassLogs(7, []string{dir}, false)
	h.stepUntil("the first piece", func() bool { return len(h.broker.Chunks()) == 1 })
	h.kill()
	addToLog(dir, "two")
	h.closeLog(dir)
	h.BootID = "boot-2"
	h.start().BreakglassLogs(7, []string{dir}, false)
	h.time.Pass(returnWait)
	h.stepUntil("the last piece", func() bool { return h.play()[0].Last && h.spooled.used() == 0 })
	h.step()
	h.BreakglassLogs(7, []string{dir}, true)
	p := h.want("one two[end]", 0)
	if p.Grant != "" || p.Session != "e-7" || p.command != "/bin/bash" || string(must(os.ReadFile(filepath.Join(dir, "ttyout")))) != "one two" {
		t.Errorf("%q: %+v", p.command, p.Header)
	}
}

// The two logins of every drill overlap.
func TestOverlappingBreakglassSessionsEachHaveTheRecording(t *testing.T) {
	t.Parallel()
	h := newHost(t, policy.RecordOn).start()
	dir := writeLog(t, "one")
	h.closeLog(dir)
	h.BreakglassLogs(7, []string{dir}, false)
	h.BreakglassLogs(8, []string{dir}, true)
	h.BreakglassLogs(7, []string{dir}, true)
	h.settle()
	var sessions []string
	for _, p := range h.play() {
		h.wantPlayed(p, "one[end]", 0)
		sessions = append(sessions, p.Session)
	}
	slices.Sort(sessions)
	if !slices.Equal(sessions, []string{"e-7", "e-8"}) {
		t.Errorf("it is recorded under %q", sessions)
	}
}

func TestBreakglassRecordingWaitsForSpoolSpaceWithoutGap(t *testing.T) {
	t.Parallel()
	h := newHost(t, policy.RecordOn)
	h.limits.spool = 2 << 20
	much := strings.Repeat("x", 3<<20)
	dir := writeLog(t, much)
	h.closeLog(dir)
	h.start().cutOff()
	h.BreakglassLogs(1, []string{dir}, true)
	h.step()
	h.step()
	h.broker.RefuseChunks(nil)
	h.want(much+"[end]", 0)
}

func TestThreat_TamperedBreakglassLogIsFlaggedInRecording(t *testing.T) {
	const cut, gone = "sudo's log on the host was truncated or changed", "sudo's log was removed from the host"
	for sentence, c := range map[string]struct {
		change func(dir string) error
		want   string
		gaps   uint64
	}{
		"sudo was killed": {func(string) error { return nil }, "one[end the break-glass session ended before sudo closed its log]", 0},
		"its output is cut": {func(dir string) error {
			addToLog(dir, "two")
			return os.Truncate(filepath.Join(dir, "ttyout"), 4)
		}, "one[gap 0: " + cut + "][end " + cut + "]", 1},
		"it is removed": {os.RemoveAll, "one[gap 0: " + gone + "][end " + gone + "]", 1},
	} {
		t.Run(sentence, func(t *testing.T) {
			t.Parallel()
			h := newHost(t, policy.RecordOn).start()
			dir := writeLog(t, "one")
			h.BreakglassLogs(1, []string{dir}, false)
			h.step()
			h.check(c.change(dir))
			h.BreakglassLogs(1, nil, true)
			h.want(c.want, c.gaps)
		})
	}
}
