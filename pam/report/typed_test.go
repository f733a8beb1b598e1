//go:build root

package report

import (
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/lib/text"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

func TestReportedSudoCommandMasksOnlyEnvironmentValues(t *testing.T) {
	for typed, want := range map[string]string{
		"sudo -n -u postgres id -un":           "id -un",
		"sudo -D /tmp id":                      "sudo -D /tmp id",
		"/bin/innocent -i":                     "sudo -i",
		"/usr/bin/sudoedit A=b":                "sudoedit A=b",
		"sudo -nu postgres KEY=secret dd of=x": "sudo -nu postgres KEY=... dd of=x",
		"sudo --user=x A=b -n C=d env E=f":     "sudo --user=x A=... -n C=... env E=f",
		"sudo -p -u dd of=x":                   "dd of=x",
		"sudo -up dd of=x":                     "sudo -up dd of=x",
		"sudo -- A=b":                          "sudo -- A=b",
		"sudo echo a\nb":                       `echo "a\nb"`,

		"sudo A=" + strings.Repeat("x", system.BufferSize): "sudo A=... ...",
	} {
		if got := typedCommand(strings.ReplaceAll(typed, " ", "\x00") + "\x00"); got != want {
			t.Errorf("%.50q: got %q, want %q", typed, got, want)
		}
	}
}

func FuzzTypedCommand(f *testing.F) {
	f.Add("sudo\x00-u\x00root\x00A=b\x00id\x00")
	f.Fuzz(func(t *testing.T, cmdline string) {
		if !sudoers.MayChooseGroup("sudo\x00-g\x00" + cmdline) {
			t.Error("later arguments hide the option -g")
		}
		got := typedCommand(cmdline)
		if got == "" || len(got) > text.MaxCommandLine || strings.ContainsAny(got, "\x00\n\x1b") {
			t.Errorf("%q", got)
		}
	})
}

// Where sudo writes no log of ours, a run does not wait for its line.
func TestSudoCommandIsReportedAsTypedWhenSudoLogIsUnavailable(t *testing.T) {
	h := newReportingHost(t)
	h.sudoRuns.sessionStarted(system.Session{N: 1, Stem: "abcdefghijklmnopqrstuvwx27", Service: "sudo", Caller: "alice",
		Account: "root", Opened: h.clock.Now(), Asked: time.Now().UnixNano(), Cmdline: "sudo\x00id\x00"})
	h.sudoRuns.poll()
	h.Flush()
	names, err := h.agentDir.List(storage.ReportDir)
	if err != nil || len(names) != 1 {
		t.Fatalf("%q, %v", names, err)
	}
	if r, err := h.read(names[0]); err != nil || r.Command != "id" || r.Session != "s-1" || r.Why != asTyped {
		t.Errorf("%+v, %v", r, err)
	}
}
