package main

import (
	"context"
	"flag"
	"io"
	"strings"
	"testing"

	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/doctor"
)

// parseDoctorOptions returns the options with which doctor would run, and the exit code so far.
func parseDoctorOptions(args []string) (o doctorOptions, exit int) {
	line, command := commandLine(), doctorCommand
	command.Setup = func(flags *flag.FlagSet) program.Action {
		o.declare(flags)
		return func(context.Context, []string) error { return o.validate() }
	}
	line.Commands = []program.Command{command}
	exit = line.Main(context.Background(), append([]string{"doctor"}, args...), &program.Output{To: io.Discard}, io.Discard)
	return o, exit
}

func TestParseDoctorOptions(t *testing.T) {
	for line, want := range map[string]doctorOptions{"": {}, "-o json": {json: true}, "-o text": {}, "--json": {json: true},
		"--holes -o json": {enforcement: true, json: true}, "--rest": {rest: true},
		"--holes --logins": {enforcement: true, logins: true}, "--trial": {trial: true},
		"--rest --no-logins --no-package": {rest: true, noLogins: true, noPackage: true}} {
		if got, exit := parseDoctorOptions(strings.Fields(line)); exit != 0 || got != want {
			t.Errorf("%q: %+v, exit code %d", line, got, exit)
		}
	}
	for _, line := range []string{"-o", "-o yaml", "--holes --rest", "--logins", "db1", "--all", "--trial --rest",
		"--no-package", "--holes --no-logins"} {
		if _, exit := parseDoctorOptions(strings.Fields(line)); exit != 2 {
			t.Errorf("%q: exit code %d", line, exit)
		}
	}
}

func TestPrintReportHasTheNextStep(t *testing.T) {
	var b strings.Builder
	r := doctor.Report{Host: "db1", Mode: "enforcing", Version: "0.1.0", Policy: 3}
	if err := printReport(&b, r); err != nil || !strings.HasSuffix(b.String(), "\nno problems found\n") {
		t.Errorf("%v, %q", err, b.String())
	}
	b.Reset()
	if err := printReport(&b, doctor.Report{Mode: "observing", Version: "0.1.0"}); err != nil ||
		!strings.HasPrefix(b.String(), "not enrolled: observing, pim-ssh 0.1.0\n") {
		t.Errorf("%v, %q", err, b.String())
	}
	b.Reset()
	r.Findings = []doctor.Finding{{ID: "linger", Where: "postgres", What: "postgres lingers",
		Next: "loginctl disable-linger postgres"}}
	if err := printReport(&b, r); err != nil ||
		!strings.HasSuffix(b.String(), "\nlinger: postgres lingers\n  try: loginctl disable-linger postgres\n") {
		t.Errorf("%v, %q", err, b.String())
	}
	b.Reset()
	r.Findings = []doctor.Finding{
		{ID: "mode", Where: "/etc/x", What: "of mode 0666", Next: "chmod go-w /etc/x", Kind: "other_way"},
		{ID: "owner", Where: "/etc/y", What: "of uid 7", Accepted: true},
	}
	if err := printReport(&b, r); err != nil ||
		!strings.Contains(b.String(), `host.yaml (after mkdir -p /etc/pim-ssh): accept: ["mode /etc/x"]`) ||
		!strings.HasSuffix(b.String(), "\nowner: of uid 7\n  accepted in host.yaml\n") {
		t.Errorf("%v, %q", err, b.String())
	}
}
