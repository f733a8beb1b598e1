package hostprivileges

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

func TestTruncatedReportOfChangesLeftBehindKeepsTheMostDangerous(t *testing.T) {
	const rule = "planted: /etc/sudoers.d/zz: sudo rules, mode 0440 (by 2026-01-01T00:00:00Z, perhaps before the window)"
	const cutShort, root = "planted: /etc/sudoers.d/zzzz…", "planted: /etc/passwd:toor: account, uid 0, gid 0"
	r := Leftovers{Cleared: "why", Beside: "g-a", Findings: []string{"left out: after: x"}}
	for n := range 200 {
		r.Findings = append(r.Findings, fmt.Sprintf("changed: /bin/%d: program, mode 0755", n))
	}
	r.Findings = append(r.Findings, root, rule, cutShort)
	items := r.Items(100)
	got := statement.Report{What: statement.ResidueFound, Items: items}.LeftBehind()
	if len(items) != 100 || got.Cleared != "why" || got.BesideText() != "g-a" || got.More != 107 {
		t.Errorf("%d items: %+v", len(items), got)
	}
	if line := got.Summary(); !strings.HasPrefix(line, rule+"; "+cutShort+"; "+root+"; ") || !strings.HasSuffix(line, " and 199 more") {
		t.Error(line)
	}
}

func TestTruncatedReportStillSaysThatTheScanWasAborted(t *testing.T) {
	const stopped = "unknown: after: the scan stopped"
	r := Leftovers{Findings: append(slices.Repeat([]string{"changed: /bin/ls: program, mode 0755"}, 200), stopped)}
	items := r.Items(100)
	got := statement.Report{What: statement.ResidueFound, Items: items}.LeftBehind()
	if len(items) != 100 || !strings.HasSuffix(got.Summary(), stopped+" and 196 more") {
		t.Errorf("%d items: %s", len(items), got.Summary())
	}
}

func TestSetuidRootFilesAreReportedBeforeOtherSetuidFiles(t *testing.T) {
	for _, root := range []string{"planted: /z: setuid, mode 4755", "changed: /z: setuid, mode 6755 of 0:4, was mode 0755 of 1:1",
		"planted: /z: setuid, mode 0755: setuid, mode 4755"} {
		r := Leftovers{Findings: []string{"planted: /a: setuid, mode 4755 of 1000:1000", "planted: /b: setuid, mode 2755 of 0:42",
			"removed: /c: setuid, mode 4755", root}}
		if items := r.Items(100); items[0] != root {
			t.Errorf("%q", items)
		}
	}
	const root = "setuid: /z, mode 2755: mode 4755, of no package"
	if items := WorstFirst([]string{"setuid: /a: mode 4755 of 1000:1000, of no package", root}); items[0] != root {
		t.Errorf("%q", items)
	}
}

func FuzzResidueItems(f *testing.F) {
	f.Add("not by this grant: x\nplanted: a: keys\nand 3 more\nbeside: g-a: open in the same time")
	f.Fuzz(func(t *testing.T, text string) {
		read := statement.Report{What: statement.ResidueFound, Items: strings.Split(text, "\n")}.LeftBehind()
		r := Leftovers{Cleared: read.Cleared, Beside: read.BesideText(), Findings: statement.Residue{Findings: read.Findings}.Items()}
		if items := r.Items(4); len(items) > 4 || (len(r.Findings) > 0 && !slices.Contains(items, r.Findings[0])) {
			t.Errorf("%+v gives %q", r, items)
		}
	})
}
