package program

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"unicode/utf8"
)

// runDaemon runs a small daemon whose commands print what they were given.
func runDaemon(stdout *Output, args ...string) (code int, stderr string) {
	var errs strings.Builder
	echo := NoFlags(func(_ context.Context, args []string) error {
		fmt.Fprintf(stdout, "%q\n", args)
		return nil
	})
	line := CommandLine{
		Name: "testd", Description: strings.Repeat("A daemon for tests. ", 9), Version: "1.2 abc",
		PrintError: func(err error) { fmt.Fprintln(&errs, "failed:", err) },
		Commands: []Command{{
			Name: "enrol", Aliases: []string{"enroll"}, SuggestFor: []string{"join"}, Args: []string{"FILE"},
			Usage: []string{"FILE [--renew]", "FILE -o json"}, Short: "enrol this machine",
			Long:    "First\nparagraph.\n\n" + strings.Repeat("Second paragraph. ", 9),
			Example: "# Once\ntestd enrol token\n\ntestd enrol token --renew",
			Setup: func(set *flag.FlagSet) Action {
				renew := set.Bool("renew", false, "enrol again")
				dir := set.String("dir", "/var", "the `DIR` to use"+strings.Repeat(", and more", 9))
				count := set.Int("o", 0, "a `NUMBER`")
				set.Bool("internal", false, "")
				return func(_ context.Context, args []string) error {
					switch args[0] {
					case "broken":
						return errors.New("no luck")
					case "wrong":
						return Usagef("wrong file")
					}
					fmt.Fprintln(stdout, args, *renew, *dir, *count)
					return nil
				}
			},
		},
			{Name: "drilled", Short: "record a drill", Args: []string{"[WHAT…]"}, Setup: echo},
			{Name: "preflight", Hidden: true, Setup: echo},
		},
	}
	return line.Main(context.Background(), args, stdout, &errs), errs.String()
}

func TestCommandLineParsesFlagsAndReportsUsageErrors(t *testing.T) {
	const tryEnrol = "\n  try: testd help enrol\n\nUsage:\n  testd enrol FILE [--renew]\n  testd enrol FILE -o json\n"
	const tryHelp = "\n  try: testd help\n"
	version := "testd 1.2 abc " + runtime.Version() + "\n"
	for typed, want := range map[string]struct {
		code           int
		stdout, stderr string
	}{
		"version":                       {stdout: version},
		"--version":                     {stdout: version},
		"enrol f":                       {stdout: "[f] false /var 0\n"},
		"enroll f":                      {stdout: "[f] false /var 0\n"},
		"enrol --renew f --dir /x -o 3": {stdout: "[f] true /x 3\n"},
		"enrol -dir=/x=y --o=3 - --renew=false --internal": {stdout: "[-] false /x=y 3\n"},
		"drilled":                  {stdout: "[]\n"},
		"drilled a b -- --help -x": {stdout: `["a" "b" "--help" "-x"]` + "\n"},
		"preflight":                {stdout: "[]\n"},
		"enrol broken":             {code: 1, stderr: "failed: no luck\n"},
		"enrol wrong":              {code: 2, stderr: "testd: wrong file" + tryEnrol},
		"enrol":                    {code: 2, stderr: "testd: enrol requires FILE" + tryEnrol},
		"enrol f g":                {code: 2, stderr: `testd: unexpected argument "g"` + tryEnrol},
		"enrol f --dir":            {code: 2, stderr: "testd: --dir requires a value" + tryEnrol},
		"enrol f --dir=":           {code: 2, stderr: "testd: --dir is empty; is a shell variable not set?" + tryEnrol},
		"enrol f --dir a --dir b":  {code: 2, stderr: `testd: --dir takes one value, but has both "a" and "b"` + tryEnrol},
		"enrol f -o x":             {code: 2, stderr: `testd: invalid value "x" for -o: parse error` + tryEnrol},
		"enrol f --renwe":          {code: 2, stderr: "testd: unknown flag --renwe; did you mean --renew?" + tryEnrol},
		"enrol f --ren=1":          {code: 2, stderr: "testd: unknown flag --ren; did you mean --renew?" + tryEnrol},
		"enrol f --internl":        {code: 2, stderr: "testd: unknown flag --internl" + tryEnrol},
		"enrol f -x":               {code: 2, stderr: "testd: unknown flag -x" + tryEnrol},
		"enrlo":                    {code: 2, stderr: `testd: unknown command "enrlo"; did you mean enrol?` + tryHelp},
		"join":                     {code: 2, stderr: `testd: unknown command "join"; did you mean enrol?` + tryHelp},
		"--verison":                {code: 2, stderr: `testd: unknown command "--verison"; did you mean version?` + tryHelp},
		"help drill":               {code: 2, stderr: `testd: unknown command "drill"; did you mean drilled?` + tryHelp},
		"prefligt":                 {code: 2, stderr: `testd: unknown command "prefligt"` + tryHelp},
	} {
		var stdout strings.Builder
		code, stderr := runDaemon(&Output{To: &stdout}, strings.Fields(typed)...)
		if code != want.code || stdout.String() != want.stdout || stderr != want.stderr {
			t.Errorf("%s: got %d %q %q, want %#v", typed, code, stdout.String(), stderr, want)
		}
	}
}

func TestHelpListsCommandsFlagsAndExamples(t *testing.T) {
	overview := []string{"A daemon for tests.", "\n  enrol     enrol this machine\n", "\n  version ", "\n  help "}
	enrol := []string{"First paragraph.\n\nSecond", "Usage:\n  testd enrol FILE [--renew]\n", "\n  --dir DIR   the DIR to use",
		"(default: /var)\n  -o NUMBER   a NUMBER\n  --renew     enrol again\n", "Examples:\n  # Once\n  testd enrol token\n\n"}
	for typed, want := range map[string][]string{
		"help": overview, "--help": overview, "-h": overview, "unknown --help": overview,
		"help enrol": enrol, "enrol --help": enrol, "enroll -h": enrol, "enrol --unknown -o --help": enrol,
		"help help": {"  testd help [COMMAND]\n"}, "version --help": {"  testd version\n"},
	} {
		var stdout strings.Builder
		code, stderr := runDaemon(&Output{To: &stdout}, strings.Fields(typed)...)
		help := stdout.String()
		if code != 0 || stderr != "" {
			t.Errorf("%s: exit code %d, %s", typed, code, stderr)
		}
		for _, part := range want {
			if !strings.Contains(help, part) {
				t.Errorf("%s: no %q in\n%s", typed, part, help)
			}
		}
		for _, hidden := range []string{"preflight", "internal", "enroll"} {
			if strings.Contains(help, hidden) {
				t.Errorf("%s shows %s", typed, hidden)
			}
		}
		for line := range strings.SplitSeq(help, "\n") {
			if utf8.RuneCountInString(line) > 100 {
				t.Errorf("%s: line is too long: %s", typed, line)
			}
		}
	}
}

func TestMissingCommandPrintsUsageAndExits2(t *testing.T) {
	var stdout strings.Builder
	if code, stderr := runDaemon(&Output{To: &stdout}); code != 2 || stdout.Len() > 0 ||
		!strings.Contains(stderr, "Commands:") {
		t.Errorf("got %d %q %q", code, stdout.String(), stderr)
	}
}

type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestHelpThatCannotBeWrittenFails(t *testing.T) {
	for _, typed := range []string{"--help", "version", "help enrol"} {
		if code, stderr := runDaemon(&Output{To: fullDisk{}}, strings.Fields(typed)...); code != 1 ||
			!strings.Contains(stderr, "output is incomplete") {
			t.Errorf("%s: got %d %q", typed, code, stderr)
		}
	}
}

func FuzzCommandLine(f *testing.F) {
	f.Add("enrol f --dir=/x -o 3")
	f.Add("drilled -- - -- ---=")
	f.Fuzz(func(t *testing.T, typed string) {
		code, stderr := runDaemon(&Output{To: new(strings.Builder)}, strings.Split(typed, " ")...)
		if (code == 0) != (stderr == "") {
			t.Errorf("exit code %d with %q", code, stderr)
		}
	})
}
