package main

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// TestMain runs main when the test binary is started under the name pim-hostd, or by pim-hostd itself.
func TestMain(m *testing.M) {
	switch os.Args[0] {
	case "pim-hostd", "/proc/self/exe":
		main()
	case activatedName:
		printSockets()
	}
	os.Exit(m.Run())
}

// runHostd runs pim-hostd, checks its exit code, and returns what it printed on both streams. Use it only for command
// lines that change nothing on this machine.
func runHostd(t *testing.T, exit int, args ...string) string {
	t.Helper()
	return wantExit(t, hostdCommand(args...), exit)
}

func hostdCommand(args ...string) *exec.Cmd {
	return &exec.Cmd{Path: "/proc/self/exe", Args: append([]string{"pim-hostd"}, args...)}
}

func wantExit(t *testing.T, cmd *exec.Cmd, exit int) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != exit {
		t.Errorf("%q: %v, want exit code %d:\n%s", cmd.Args, err, exit, out)
	}
	return string(out)
}

func TestEachCommandHasHelpWithAnExample(t *testing.T) {
	all := runHostd(t, 0, "--help")
	for _, c := range commandLine().Commands {
		help := runHostd(t, 0, "help", c.Name)
		_, example, _ := strings.Cut(help, "\nExamples:\n")
		if c.Long == "" || len(c.Short) > 70 || !strings.Contains(example, "pim-hostd "+c.Name) {
			t.Errorf("%s requires a description, a short summary and an example:\n%s", c.Name, help)
		}
		all += help
	}
	if long := slices.DeleteFunc(strings.Split(all, "\n"), func(line string) bool {
		return utf8.RuneCountInString(line) <= 100
	}); len(long) > 0 {
		t.Errorf("these lines are too long: %q", long)
	}
	if strings.Contains(all, doctorTrialFlag) || strings.Contains(all, checkTrialFlag) {
		t.Error("the help shows an internal flag")
	}
}

func TestInvalidCommandLinesGetSpecificErrors(t *testing.T) {
	for _, c := range []struct {
		typed string
		exit  int
		says  string
	}{
		{"--version", 0, "pim-hostd dev "},
		{"version", 0, "pim-hostd dev "},
		{"", 2, "check-config"},
		{"enroll --help", 0, "pim-hostd enrol TOKENFILE"},
		{"enroll testdata/none.token", 1, "testdata/none.token: no such file"},
		{"enrol testdata/none.token --key-type rot13", 2, "ecdsa"},
		{"enrol", 2, "requires TOKENFILE or --pool"},
		{"enrol --renew", 2, "--renew requires --pool"},
		{"enrol --pool none.token", 2, "cannot be used with a token file"},
		{"enrol --pool --key-type ecdsa", 2, "set key_type"},
		{"join", 2, "CODE"},
		{"join db1.token", 1, "not a join code that pim-ssh has printed"},
		{"join pim1.host.b1:7443.abcdefgh --enforce", 1, "cut short or mistyped\n  try: copy the whole join code again"},
		{"enrol pim1.host.b1:7443.abcdefgh", 2, "pim-hostd join CODE"},
		{"docter", 2, "did you mean doctor?"},
		{"status", 2, "did you mean doctor?"},
		{"validate", 2, "did you mean check-config?"},
		{"doctor --holse", 2, "did you mean --holes?"},
		{"standing -o yaml", 2, "expected text or json"},
		{"drilled --help", 0, "break-glass drill"},
		{"drilled -bash:\x1b", 2, "each FAILURE must be one line"}, // not "unknown flag"
	} {
		if said := runHostd(t, c.exit, strings.Fields(c.typed)...); !strings.Contains(said, c.says) {
			t.Errorf("%q: got %q, want %q", c.typed, said, c.says)
		}
	}
}

// usage has one line for each command with its flags, for comparison with the manual.
var usage = func() string {
	forms := []string{"version"}
	for _, c := range commandLine().Commands {
		forms = append(forms, strings.Join(append([]string{c.Name}, c.Usage...), " "))
	}
	return "  pim-hostd " + strings.Join(forms, "\n  pim-hostd ") + "\n"
}()
