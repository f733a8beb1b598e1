//go:build root && slow

package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestMain(m *testing.M) {
	becomeSandboxIfAsked()
	os.Exit(m.Run())
}

func write(t *testing.T, top, name, text string) {
	t.Helper()
	path := filepath.Join(top, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// expect runs the mutate command, and checks whether it succeeds and that it prints each of the texts. Consecutive
// whitespace in the output counts as one space.
func expect(t *testing.T, o options, success bool, texts ...string) string {
	t.Helper()
	var out strings.Builder
	if err := run(o, &out); (err == nil) != success {
		t.Fatalf("error: %v\n%s", err, &out)
	}
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(out.String()), " "), text) {
			t.Fatalf("%q is missing from:\n%s", text, &out)
		}
	}
	return out.String()
}

func tinyModule(t *testing.T, paths ...string) options {
	o := options{top: t.TempDir(), paths: paths, jobs: 2}
	o.trusted = []string{"door/door.go", "door/moved.go", "lock/lock.c"}
	if err := os.CopyFS(o.top, os.DirFS("testdata/tiny")); err != nil {
		t.Fatal(err)
	}
	write(t, o.top, "go.mod", "module tiny\n\ngo 1.27\n")
	write(t, o.top, usersFile, "door: hall\nlock: lock/locktest\n")
	return o
}

func TestMutationRunFailsOnSurvivingMutantWithoutListedReason(t *testing.T) {
	o := tinyModule(t, "door")
	expect(t, o, false, "TestAlwaysFails is left out", "door 12 7 0 5",
		`door/door.go:9: not reached: Check: name == "" => dropped`,
		"survived: Check: return checkLength(name) => nil",
		"not reached: checkLength: len(name) > 8 => >=",
		"survived: checkLength: len(name) > 8 => false",
		"not reached: Wait: turns == 0 => true")

	const reasons = "Check: name == \"\" => dropped\ncheckLength: len(name) > 8 => >=\nWait: turns == 0 => true\n\tWhy.\n"
	write(t, o.top, reasonsDir+"/door.txt", reasons)
	if err := os.Rename(filepath.Join(o.top, "door/door.go"), filepath.Join(o.top, "door/moved.go")); err != nil {
		t.Fatal(err)
	}
	if out := expect(t, o, false, "door 12 7 3 2"); strings.Contains(out, "trying") {
		t.Errorf("moving a function repeated its tests:\n%s", out)
	}

	write(t, o.top, "door/long_test.go", `package door
		import "testing"
		func TestLong(t *testing.T) { if Check("much too long", 30) == nil { t.Fail() } }`)
	expect(t, o, true, "trying 2 mutants with the tests of door", "door 12 9 3 0")

	write(t, o.top, reasonsDir+"/door.txt", reasons+"Gone: a => true\ncheckLength: len(name) > 8 => false\n\tWhy.\n")
	expect(t, o, false, "no such survivor: Gone: a => true", "no such survivor: checkLength: len(name) > 8 => false")

	write(t, o.top, reasonsDir+"/door.txt", reasons)
	write(t, o.top, slowFile, "door TestLong\n")
	expect(t, o, false, "door 12 7 3 2")

	write(t, o.top, slowFile, "")
	o.force = true
	expect(t, o, true, "door 12 9 3 0")
	o.force = false
	if err := os.Remove(filepath.Join(o.top, "door/long_test.go")); err != nil {
		t.Fatal(err)
	}
	expect(t, o, false, "door 12 7 3 2")

	write(t, o.top, reasonsDir+"/door.txt", reasons+"checkLength: len(name) > 8 => false\n")
	if err := run(o, io.Discard); err == nil || !strings.Contains(err.Error(), "no indented reason") {
		t.Errorf("a name without a reason: %v", err)
	}
}

func TestMutationRunDefaultsToAllSecurityCriticalGoAndCFiles(t *testing.T) {
	o := tinyModule(t)
	write(t, o.top, "door/sign.go", "package door\nfunc Lit(hour int) bool { return hour == 22 }\n")
	expect(t, o, false, "door 12 7 0 5", "lock 10 8 0 2",
		"lock/lock.c:6: not reached: opens: tries >= 3 => >", "lock/lock.c:8: survived: opens: pin == 911 => dropped")

	o.trusted = []string{"lock/lock.c"}
	write(t, o.top, reasonsDir+"/lock.txt", "opens: tries >= 3 => >\nopens: pin == 911 => dropped\n\tWhy.\n")
	expect(t, o, true, "lock 10 8 2 0")

	write(t, o.top, reasonsDir+"/door.txt", "Lit: return hour == 22 => true\n\tWhy.\n")
	if err := run(o, io.Discard); err == nil || !strings.Contains(err.Error(), "door.txt") {
		t.Errorf("reasons for a package that cannot give access: %v", err)
	}
	o.trusted = append(o.trusted, "door/door.go")
	expect(t, o, false, "no such survivor: Lit: return hour == 22 => true")
}

func TestMutationSandboxIsolatesFilesProcessesAndNetwork(t *testing.T) {
	top := t.TempDir()
	write(t, top, "kept", "")
	write(t, filepath.Dir(top), "beside", "")
	const script = `set -ex
		test -e kept; if rm kept; then exit 1; fi
		test ! -e ../beside; touch /tmp/private
		test "$PPID" = 1
		test -z "$(ls /run; find /dev -type b)"
		test "$(grep -c : /proc/net/dev)" = 1
		test ! -w /etc -a ! -w /proc/sys/kernel/core_pattern
		grep -x 0::/ /proc/self/cgroup; test -z "$(find "$0" -mindepth 1 -type d)"; mkdir "$0/left"`
	command := []string{"/bin/sh", "-c", script, cgroupRoot()}
	o, err := sandbox{Top: top, Dir: top, Command: command, CPU: time.Minute, Wall: time.Hour}.run()
	if err != nil || !o.passed {
		t.Errorf("%v\n%s", err, o.output)
	}
}

func TestSandboxStartFailureIsReportedAsErrorNotTestFailure(t *testing.T) {
	top := t.TempDir()
	box := sandbox{Top: top, Dir: top, Command: []string{filepath.Join(top, "missing")}, CPU: time.Minute, Wall: time.Hour}
	if _, err := box.run(); err == nil {
		t.Error("no error")
	}
}
