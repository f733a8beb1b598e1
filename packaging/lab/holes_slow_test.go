//go:build lab && slow

package lab

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

func readBypasses(t testing.TB) map[string]bypass {
	t.Helper()
	files, err := filepath.Glob("testdata/holes/*.sh")
	if err != nil {
		t.Fatal(err)
	}
	bypasses := map[string]bypass{}
	for _, file := range files {
		h := bypass{name: strings.TrimSuffix(filepath.Base(file), ".sh")}
		h.setup, h.back, _ = strings.Cut(string(read(t, file)), "# undo:\n")
		for line := range strings.Lines(h.setup) {
			what, words, _ := strings.Cut(strings.TrimSpace(line), ": ")
			switch what {
			case "# expected finding":
				h.finds = words
			case "# expected text":
				h.says = append(h.says, words)
			}
		}
		if h.finds == "" {
			t.Fatalf("%s has no expected finding", file)
		}
		bypasses[h.name] = h
	}
	return bypasses
}

// awaitNoFindings waits until doctor on a host has no findings, as is expected of a newly set up host in enforce mode.
func (s *hostLab) awaitNoFindings(t testing.TB, host string) {
	t.Helper()
	var last doctorResult
	ok := wait.Poll(timeout, func() bool {
		last = parseDoctor(t, s.root(t, host, "pim-hostd doctor -o json"))
		return len(last.Findings) == 0
	})
	if !ok {
		t.Fatalf("%s is not well: %+v", host, last.Findings)
	}
}

// rounds groups the bypasses so that those in a group do not hide one another. A group has at most one each for sshd,
// sudo, PAM and everything else.
func rounds(bypasses map[string]bypass) [][]bypass {
	var all [][]bypass
	next := map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(bypasses)) {
		part, _, _ := strings.Cut(name, "-")
		if !slices.Contains([]string{"pam", "sshd", "sudo"}, part) {
			part = ""
		}
		if next[part] == len(all) {
			all = append(all, nil)
		}
		all[next[part]] = append(all[next[part]], bypasses[name])
		next[part]++
	}
	return all
}

// Doctor has no finding on a clean Debian 12 host that enforces, finds every planted hole by its id, and has no finding
// again when all are removed.
func TestThreat_DoctorDetectsEveryKnownBypass(t *testing.T) {
	parallel(t)
	const host = "db1"
	s := &hostLab{Lab: labtest.Up(t, "--hosts", "1")}
	// The lookup of groups is checked only where a role gives one.
	fullLab{s.Lab}.revise(t, "    accounts: [postgres]\n", "    accounts: [postgres]\n    groups: [www-data]\n")
	wait.Within(t, "the revision", timeout, func() bool { return strings.Contains(s.root(t, host, "pim-hostd doctor").Out, "policy revision 2") })
	s.awaitNoFindings(t, host)
	bypasses := readBypasses(t)
	for name, h := range bypasses {
		if h.finds == "agent_silent" {
			s.wantFound(t, host, h)
			delete(bypasses, name)
		}
	}
	// A running agent would repair some holes, and check the whole machine after each.
	s.root(t, host, "systemctl stop pim-hostd.socket pim-hostd.service").Want(t, 0)
	for _, round := range rounds(bypasses) {
		s.wantFound(t, host, round...)
	}
	s.root(t, host, "systemctl start pim-hostd.socket pim-hostd.service").Want(t, 0)
	s.awaitNoFindings(t, host)
}

// wantFound sets up several bypasses on a host at once, and checks that doctor reports each of them.
func (s *hostLab) wantFound(t *testing.T, host string, bypasses ...bypass) {
	t.Helper()
	var all bypass
	for _, h := range bypasses {
		all.setup += "(\n" + h.setup + "\n)\n"
		all.back += "(\n" + h.back + "\ntrue)\n"
	}
	defer s.removeBypass(t, host, all)
	got := parseDoctor(t, s.setUpBypass(t, host, all, "pim-hostd doctor -o json"))
	for _, h := range bypasses {
		t.Run(h.name, func(t *testing.T) {
			isFound := func(f finding) bool {
				unsaid := func(words string) bool { return !strings.Contains(f.What+"\n"+f.Next, words) }
				return f.ID == h.finds && !slices.ContainsFunc(h.says, unsaid)
			}
			if !slices.ContainsFunc(got.Findings, isFound) {
				t.Errorf("want %s that says %q, found %+v", h.finds, h.says, got.Findings)
			}
		})
	}
}
