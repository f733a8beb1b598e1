package main

import (
	"errors"
	"strings"
	"testing"

	"pim-ssh/pam/doctor"
)

func TestParseDoctorOptions(t *testing.T) {
	for line, want := range map[string]doctorOptions{"": {}, "-o json": {json: true}, "-o text": {},
		"--holes -o json": {enforcement: true, json: true}, "--rest": {rest: true},
		"--holes --logins": {enforcement: true, logins: true}, "--trial": {trial: true},
		"--rest --no-logins --no-package": {rest: true, noLogins: true, noPackage: true}} {
		if got, err := parseDoctorOptions(strings.Fields(line)); err != nil || got != want {
			t.Errorf("%q: %+v, %v", line, got, err)
		}
	}
	for _, line := range []string{"-o", "-o yaml", "--holes --rest", "--logins", "db1", "--all", "--trial --rest",
		"--no-package", "--holes --no-logins"} {
		if _, err := parseDoctorOptions(strings.Fields(line)); !errors.Is(err, errUsage) {
			t.Errorf("%q: %v", line, err)
		}
	}
}

func TestPrintReportHasTheNextStep(t *testing.T) {
	var b strings.Builder
	r := doctor.Report{Host: "db1", Mode: "enforcing", Version: "0.1.0", Policy: 3}
	if err := printReport(&b, r); err != nil || !strings.HasSuffix(b.String(), "\nno finding\n") {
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
