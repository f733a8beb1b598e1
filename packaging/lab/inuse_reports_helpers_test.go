//go:build lab && platforms

package lab

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/statement"
)

// hostSummary is what pim-ssh says about db1 as a whole: alerts, standing privileges and findings.
type hostSummary struct {
	alerts    []string // the rule and text of each open alert
	standing  []string // the kind and subject of each standing privilege
	checkCode int      // the exit code of `audit standing --check`
	doctor    string   // the host's findings
}

// summariseHost waits until db1 has scanned itself and its reports have arrived, and returns what pim-ssh then says.
func (s fullLab) summariseHost(t *testing.T, role string) (said hostSummary) {
	t.Helper()
	// A grant's end starts a scan. Reports arrive in order, so the end of a second grant follows that scan's result.
	for range 2 {
		grant := s.grant(t, "alice", role+"@db1", "1h", "bob")
		s.awaitSuccess(t, "db1", "root", "test -e /var/lib/pim-ssh/host/surface/"+strings.TrimPrefix(grant, "g-")+".base")
		s.pim(t, "alice", "cancel", grant, "--wait", "1m").Want(t, 0)
		s.awaitLeftoverScan(t, grant)
	}

	for _, a := range jsonLines[struct{ Rule, Text string }](t, s.pim(t, "frank", "alerts", "--json").Out) {
		// Ignore the alerts that the test itself causes. It requests and approves faster than users do, and
		// pg_basebackup can send more than a recording may hold.
		isBackup := a.Rule == "recording_gap" && strings.Contains(a.Text, " as postgres: ")
		if a.Rule != "many_activations" && a.Rule != "fast_approval" && !isBackup {
			said.alerts = append(said.alerts, a.Rule+": "+a.Text)
		}
	}
	listed := s.pim(t, "frank", "audit", "standing", "--host", "db1", "--json").Want(t, 0).Out
	for _, p := range jsonLines[struct{ Kind, Subject string }](t, listed) {
		said.standing = append(said.standing, p.Kind+" "+p.Subject)
	}
	said.checkCode = s.pim(t, "frank", "audit", "standing", "--host", "db1", "--check").Code
	said.doctor = string(jsonLines[struct{ Findings json.RawMessage }](t, s.Exec(t, "db1", "pim-hostd", "doctor", "--json").Out)[0].Findings)
	return said
}

func jsonLines[T any](t *testing.T, text string) (all []T) {
	t.Helper()
	for line := range strings.Lines(text) {
		var one T
		if err := json.Unmarshal([]byte(line), &one); err != nil {
			t.Fatalf("cannot parse a line of JSON: %v: %s", err, line)
		}
		all = append(all, one)
	}
	return all
}

// onlyIn returns the elements of one that are not in other.
func onlyIn(one, other []string) []string {
	return slices.DeleteFunc(slices.Clone(one), func(s string) bool { return slices.Contains(other, s) })
}

// changesOf returns each change that db1 reported after a grant.
func (s fullLab) changesOf(t *testing.T, grant string) (changes []string) {
	t.Helper()
	for _, r := range s.reportsOf(t, "db1", statement.ResidueFound) {
		if r.Grant != grant {
			continue
		}
		for _, f := range r.LeftBehind().Findings {
			changes = append(changes, f.Text)
		}
	}
	return changes
}

// wantChanges checks the changes that db1 reported after a grant. Each change must contain one of words, and each of
// words must occur in a change.
func (s fullLab) wantChanges(t *testing.T, grant string, words ...string) {
	t.Helper()
	changes := s.changesOf(t, grant)
	wantWords(t, strings.Join(changes, "\n"), words...)
	for _, change := range changes {
		if !slices.ContainsFunc(words, func(word string) bool { return strings.Contains(change, word) }) {
			t.Errorf("nothing under %s made this change: %s", grant, change)
		}
	}
}

// wantReported compares what pim-ssh says after a grant with what the tasks did under it. The host must report exactly
// the changes that they leave, and only those may raise an alert. No task leaves a standing privilege or a finding.
func (s fullLab) wantReported(t *testing.T, before hostSummary, role, grant string, done []task) {
	t.Helper()
	s.awaitLeftoverScan(t, grant)
	after := s.summariseHost(t, role)

	var left []string
	for _, k := range done {
		left = append(left, strings.Fields(k.leaves)...)
	}
	s.wantChanges(t, grant, left...)

	raised := onlyIn(after.alerts, before.alerts)
	others := slices.DeleteFunc(slices.Clone(raised), func(alert string) bool { return strings.HasPrefix(alert, "residue: ") })
	if len(others) > 0 || (len(raised) > 0) != (len(left) > 0) {
		t.Errorf("the tasks left %d changes, and raised these alerts:\n%s", len(left), strings.Join(raised, "\n"))
	}
	if added := onlyIn(after.standing, before.standing); len(added) > 0 || after.checkCode != before.checkCode {
		t.Errorf("new standing privileges: %q; --check exits with %d, and earlier with %d", added, after.checkCode, before.checkCode)
	}
	if after.doctor != before.doctor {
		t.Errorf("the host's findings were:\n%s\nand are now:\n%s", before.doctor, after.doctor)
	}
}
