//go:build root

package report

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// breakglassFiles writes files, given by relative path, to a temporary directory, and returns a BreakglassFiles for it.
func breakglassFiles(t *testing.T, files map[string]string) BreakglassFiles {
	t.Helper()
	dir := t.TempDir()
	f := BreakglassFiles{Dir: dir + "/spool", Spare: dir + "/spare", Recordings: dir + "/recordings",
		Cgroups: dir + "/cgroup"}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

func TestLastBreakGlassSessionNumberIsTheHighestFoundInAnyFile(t *testing.T) {
	type counted struct {
		Last  uint64
		Known bool
	}
	for sentence, c := range map[string]struct {
		files map[string]string
		want  counted
	}{
		"nothing there": {nil, counted{0, false}},
		"a counter":     {map[string]string{"spool/last": "7\n"}, counted{7, true}},
		"a newer file": {map[string]string{"spool/last": "7\n", "spool/8": "",
			"spool/9.left": ""}, counted{8, true}},
		"one from while the disk was full": {map[string]string{"spool/last": "7\n", "spare/9": "",
			"spare/last": "9\n"}, counted{9, true}},
		"a counter that says nothing": {map[string]string{"spool/last": "", "spool/2": ""}, counted{2, false}},
	} {
		var got counted
		got.Last, got.Known = breakglassFiles(t, c.files).last()
		if got != c.want {
			t.Errorf("%s: %+v, want %+v", sentence, got, c.want)
		}
	}
}

// An entry is over when its unit recorded the end, after a reboot, or when none of its processes runs.
func TestBreakGlassSessionIsOverOnceItIsMarkedEndedOrItsProcessesAreGone(t *testing.T) {
	own, err := system.ReadStat(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	const unit = "system.slice/pim-breakglass@3-9.service/x"
	alive := fmt.Sprint(own.PID, " ", own.Start)
	for sentence, c := range map[string]struct {
		files map[string]string
		entry breakglassSession
		left  breakglassEnd
		over  bool
	}{
		"the unit said so": {map[string]string{"spool/3.left": "at: 1000\nrecorded: 00000Z\n"},
			breakglassSession{boot: "b", process: alive}, breakglassEnd{1000, 35}, true},
		"its login runs": {nil, breakglassSession{boot: "b", process: alive}, breakglassEnd{}, false},
		"another process has its pid": {nil, breakglassSession{boot: "b", process: fmt.Sprint(os.Getpid(), " 1")}, breakglassEnd{},
			true},
		"the machine was booted since": {nil, breakglassSession{boot: "a", process: alive}, breakglassEnd{}, true},
		"what it left runs on": {map[string]string{"cgroup/" + unit: ""},
			breakglassSession{boot: "b", process: "0 1"}, breakglassEnd{}, false},
		"so it does on a hybrid tree": {map[string]string{"cgroup/unified/" + unit: ""},
			breakglassSession{boot: "b", process: "0 1"}, breakglassEnd{}, false},
	} {
		if left, over := breakglassFiles(t, c.files).end(3, c.entry, "b"); left != c.left || over != c.over {
			t.Errorf("%s: over %v, %+v, want %v, %+v", sentence, over, left, c.over, c.left)
		}
	}
}

// A recording belongs to the session in which it began, whatever the clock was. Its hash is the one that `cat PATH/*
// | sha256sum` prints. A missing recording is reported.
func TestRecordingBelongsToTheBreakGlassSessionInWhichItBegan(t *testing.T) {
	f := breakglassFiles(t, map[string]string{"recordings/seq": "000011\n", "recordings/00/00/0Z/log": "100:breakglass\n",
		"recordings/00/00/10/log": "90:breakglass\n", "recordings/00/00/10/ttyin": "id\n"})
	one := "recording: " + f.Recordings + "/00/00/10: " + statement.HashOf([]byte("90:breakglass\nid\n")).String()
	if diff := cmp.Diff([]string{one}, f.recordings(35, 36)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if got := f.recordings(35, 0); len(got) != 2 || got[0] != one || !strings.HasPrefix(got[1], "missing: ") {
		t.Errorf("without the last one: %q", got)
	}
}

func TestDamagedBreakglassSessionFilesAreRefused(t *testing.T) {
	f := breakglassFiles(t, map[string]string{"spool/1": "at: soon\n", "spool/2": "at: 1\ncustodian: ssh-ed25519 AAAA c1\n"})
	for number := range uint64(4) {
		if _, err := f.readBreakglassSession(number); err == nil {
			t.Errorf("%d is read", number)
		}
	}
}

func TestOverflowingCounterFileReadsAsZero(t *testing.T) {
	if n := counter([]byte("99999999999999999999\n")); n != 0 {
		t.Errorf("read %d", n)
	}
}
