//go:build root

package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"pim-ssh/cmd/internal/program"
	"pim-ssh/pam/doctor"
	"pim-ssh/pam/finding"
)

// parseDoctorOptions parses the command line of doctor without running it, and returns the options and the exit code.
func parseDoctorOptions(args []string) (o doctorOptions, exit int) {
	line := commandLine()
	command := doctorCommand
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
		"--trial --holes", "--no-package", "--holes --no-logins"} {
		if _, exit := parseDoctorOptions(strings.Fields(line)); exit != 2 {
			t.Errorf("%q: exit code %d", line, exit)
		}
	}
}

func TestDoctorReportPrintsSuggestedFixForEachFinding(t *testing.T) {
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

// doctor runs pim-hostd doctor and returns the IDs of its findings. It checks that the command fails exactly if there
// are findings.
func (h *testHost) doctor(o doctorOptions) (ids []string) {
	h.t.Helper()
	h.output()
	o.json = true
	err := runDoctor(h.t.Context(), o)
	var report struct{ Findings []doctor.Finding }
	h.must(json.Unmarshal([]byte(h.output()), &report))
	for _, f := range report.Findings {
		ids = append(ids, string(f.ID))
	}
	if errors.Is(err, errFindings) != (len(ids) > 0) {
		h.t.Fatalf("got %v with the findings %q", err, ids)
	}
	return ids
}

func TestAgentCanReadDoctorsFindingsEvenIfTheHostHasNoPolicy(t *testing.T) {
	out, err := json.Marshal(doctor.Report{CheckedAt: 1,
		Findings: []doctor.Finding{finding.New(finding.NotEnrolled, "a", "b", "c")}})
	if err != nil {
		t.Fatal(err)
	}
	if found, err := findingsIn(out); err != nil || len(found) != 1 {
		t.Errorf("got %v, %v from %s", found, err, out)
	}
}

func TestEachFlagOfDoctorSelectsItsChecks(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	platform.Packages.Verify = []string{"true"}
	h.must(h.enrol(h.token("db1", nil)))
	// Each of these findings stands for one group of checks.
	const bypass, trial, logins, rest = "file_missing", "enforce_untried", "account_unusable", "agent_silent"
	for _, c := range []struct {
		enforcing bool
		options   doctorOptions
		want      []string
	}{
		{false, doctorOptions{}, []string{trial, logins, rest}},
		{false, doctorOptions{enforcement: true}, nil},
		{false, doctorOptions{enforcement: true, logins: true}, []string{logins}},
		{true, doctorOptions{rest: true, noLogins: true}, []string{rest}},
		{true, doctorOptions{trial: true}, []string{bypass}},
	} {
		h.setEnforcing(c.enforcing)
		found := h.doctor(c.options)
		got := slices.DeleteFunc([]string{bypass, trial, logins, rest}, func(id string) bool {
			return !slices.Contains(found, id)
		})
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %q", c, found)
		}
	}
	h.write("/etc/key", "anybody can read this")
	h.write(configFile, "pool: {name: app, chain: /c, key: /etc/key}\n")
	found := h.doctor(doctorOptions{rest: true, noLogins: true})
	if !slices.Contains(found, string(finding.ReadableByOthers)) {
		t.Errorf("with an exposed provisioning key: got %q", found)
	}
}

func TestDoctorSavesAFallbackCopyOfHostYAMLOnlyIfItIsValid(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	h.want(runDoctor(t.Context(), doctorOptions{logins: true}), "--logins requires --holes")
	h.write(configFile, exemptBackup)
	if found := h.doctor(doctorOptions{trial: true}); len(found) != 1 || exists(lastConfig) {
		t.Errorf("a trial on a host that is not enrolled found %q, or saved host.yaml", found)
	}
	for _, text := range []string{exemptBackup, "a mistake"} {
		h.write(configFile, text)
		h.want(runDoctor(t.Context(), doctorOptions{enforcement: true}), errFindings.Error())
		if saved, err := os.ReadFile(lastConfig); string(saved) != exemptBackup {
			t.Errorf("the fallback copy has %q, %v", saved, err)
		}
	}
	if printed := h.output(); !strings.HasPrefix(printed, "not enrolled: observing") {
		t.Errorf("got %q", printed)
	}
	unblock := h.block(enforceLock)
	h.want(runDoctor(t.Context(), doctorOptions{enforcement: true, logins: true}), enforceLock)
	h.want(runDoctor(t.Context(), doctorOptions{}), enforceLock)
	unblock()
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	h.must(err)
	stdout = &program.Output{To: full}
	h.want(runDoctor(t.Context(), doctorOptions{enforcement: true}), "no space left")
}

func TestDoctorOnlyWarnsAboutCloudManagementAgent(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	platform.Packages.Verify = []string{"true"}
	h.write("/etc/systemd/system/multi-user.target.wants/amazon-ssm-agent.service", "")
	for _, ofAgent := range []doctorOptions{{rest: true}, {enforcement: true, logins: true}, {trial: true}} {
		if slices.Contains(h.doctor(ofAgent), "cloud_agent") {
			t.Errorf("%+v would make the host not ready", ofAgent)
		}
	}
	const name = "cloud_agent amazon-ssm-agent"
	for _, isAccepted := range []bool{false, true} {
		if isAccepted {
			h.write(configFile, "accept: ["+name+"]\n")
		}
		r, err := doctorOptions{}.check(t.Context(), hostState())
		h.must(err)
		if !slices.ContainsFunc(r.Findings, func(f doctor.Finding) bool {
			return f.Name() == name && f.Accepted == isAccepted && f.IsAcceptable() && !failsDoctor(f)
		}) {
			t.Errorf("accepted: %t, findings: %+v", isAccepted, r.Findings)
		}
	}
}
