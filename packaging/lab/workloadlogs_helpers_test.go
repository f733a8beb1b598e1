//go:build lab && slow

package lab

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

// accounting says how complete the audit log must be after a stage of the workload. No verdict may ever be "failed".
type accounting int

const (
	allVerified   accounting = iota // everything is listed exactly once, and every verdict is "verified"
	allListed                       // everything is listed exactly once, but recordings may be incomplete
	listedOrInGap                   // anything that is not listed falls in a reported gap
	someInGap                       // like listedOrInGap, and at least one activity is in a gap
)

// activity is a login or a sudo run, as far as both a host's log and the audit log describe it.
type activity struct {
	host    string
	grant   string // a login's grant; empty for sudo, which does not log it
	command string // a sudo run's command; empty for break-glass, whose runs are only counted
	isSudo  bool
	isGlass bool
}

// timedActivity is an activity and its time. The time is zero if the source does not give one.
type timedActivity struct {
	activity
	at statement.Time
}

func (a timedActivity) String() string { return fmt.Sprintf("%+v at %s", a.activity, a.at) }

// auditAnswer is what an audit command says about one host.
type auditAnswer struct {
	listed   []timedActivity
	verdicts []verdict.Verdict
}

func (a *auditAnswer) add(n int, what activity, at statement.Time) {
	a.listed = append(a.listed, slices.Repeat([]timedActivity{{what, at}}, n)...)
}

// check compares each host's own log with the answers of `audit grants` and `audit evidence`. It retries, because
// reports take a few seconds to arrive.
func (w *workload) check(t *testing.T, want accounting) {
	deadline := time.Now().Add(timeout)
	for _, h := range workloadHosts {
		logged := w.hostLog(t, h.machine, h.name)
		for _, source := range []struct {
			name string
			ask  func(*testing.T, string, accounting) (auditAnswer, string)
		}{{"audit grants", w.queryGrants}, {"audit evidence", w.queryEvidence}} {
			var answer auditAnswer
			var problems []string
			var inGaps int
			if !wait.Poll(time.Until(deadline), func() bool {
				var refusal string
				answer, refusal = source.ask(t, h.name, want)
				problems, inGaps = answer.compare(logged, want)
				if refusal != "" {
					problems = append(problems, refusal)
				}
				return problems == nil
			}) {
				t.Errorf("%s about %s:\n%s\nlogged: %v\nlisted: %v\nverdicts: %+v", source.name, h.name,
					strings.Join(problems, "\n"), logged, answer.listed, answer.verdicts)
			}
			t.Logf("%s about %s: %d logged, %d listed, %d in gaps", source.name, h.name, len(logged), len(answer.listed), inGaps)
		}
	}
}

// compare returns the differences between an answer and a host's log, and how many logged activities are missing but
// fall in a reported gap.
func (a auditAnswer) compare(logged []timedActivity, want accounting) (problems []string, inGaps int) {
	for _, v := range a.verdicts {
		isOpen := slices.ContainsFunc(v.Reasons, func(r verdict.Reason) bool { return r.Code == hostverify.Running })
		if v.State != verdict.Verified && (want == allVerified || v.State != verdict.Incomplete || isOpen) {
			problems = append(problems, fmt.Sprintf("the verdict is %+v", v))
		}
	}
	missing := slices.Clone(logged)
	for _, listed := range a.listed {
		// Match a report to the last such activity up to its time, allowing a second for sshd to log it. A report
		// without a time is matched first to activities that are not in a gap.
		found := -1
		for i, l := range missing {
			if l.activity == listed.activity && (l.at <= listed.at.Add(1) || (listed.at == 0 && (found < 0 || !a.namesGapAround(l)))) {
				found = i
			}
		}
		if found >= 0 {
			missing = slices.Delete(missing, found, found+1)
		} else if want <= allListed {
			problems = append(problems, fmt.Sprint("listed, but not in the host's log: ", listed))
		}
	}
	for _, l := range missing {
		if want >= listedOrInGap && a.namesGapAround(l) {
			inGaps++
		} else {
			problems = append(problems, fmt.Sprint("in the host's log, but not accounted for: ", l))
		}
	}
	if want == someInGap && inGaps == 0 {
		problems = append(problems, "nothing was lost, so no gap was tested")
	}
	return problems, inGaps
}

// loggedEarly is how many seconds before a session's start sshd or sudo may log it. Gaps are measured by the session's
// start.
const loggedEarly = 2

// namesGapAround reports whether a verdict says that reports are missing from l's host, in a closed interval that
// contains l's time.
func (a auditAnswer) namesGapAround(l timedActivity) bool {
	for _, v := range a.verdicts {
		for _, r := range v.Reasons {
			if r.Code == hostverify.ReportsMissing && string(r.Host) == l.host && (l.grant == "" || string(r.Grant) == l.grant) &&
				r.From != 0 && r.From <= l.at.Add(loggedEarly) && l.at <= r.Until {
				return true
			}
		}
	}
	return false
}

var (
	sshdAccepted = regexp.MustCompile(`^Accepted \S+ for (\S+) from (?:.* ID \S+:(g-\w+) )?`)
	// This does not match a refusal, which starts with its reason.
	sudoAccepted = regexp.MustCompile(`^ *(\S+) : (?:[A-Z]+=\S+ ; )+COMMAND=(.*)`)
)

// hostLog returns every login and sudo run that sshd and sudo wrote to a machine's journal in this stage, oldest first.
func (w *workload) hostLog(t *testing.T, machine, host string) (logged []timedActivity) {
	journal := w.Exec(t, machine, "sh", "-ec", fmt.Sprintf("journalctl --sync; journalctl -q --all -o json "+
		"--output-fields MESSAGE --since @%d -t sshd -t sshd-session -t sudo", w.began.Std().Unix())).Want(t, 0).Out
	var logins, runs int
	for _, entry := range decodeLines[struct {
		Message string `json:"MESSAGE"`
		Micros  int64  `json:"__REALTIME_TIMESTAMP,string"`
	}](t, journal) {
		at := statement.TimeOf(time.UnixMicro(entry.Micros))
		if m := sshdAccepted.FindStringSubmatch(entry.Message); m != nil {
			logins++
			logged = append(logged, timedActivity{activity{host: host, grant: m[2], isGlass: m[1] == "breakglass"}, at})
		} else if caller, command := sudoRunIn(t, entry.Message); caller == "breakglass" {
			runs++
			logged = append(logged, timedActivity{activity{host: host, isSudo: true, isGlass: true}, at})
		} else if caller != "" {
			runs++
			logged = append(logged, timedActivity{activity{host: host, isSudo: true, command: command}, at})
		}
	}
	if logins < max(w.logins[host], 4) || runs < max(w.runs[host], 3) {
		t.Fatalf("the journal of %s has %d logins and %d sudo runs, but %d and %d succeeded:\n%s", machine, logins, runs,
			w.logins[host], w.runs[host], journal)
	}
	return logged
}

// sudoRunIn parses a sudo log message, in the text or the JSON format. caller is empty unless sudo ran a command.
func sudoRunIn(t *testing.T, message string) (caller, command string) {
	if m := sudoAccepted.FindStringSubmatch(message); m != nil {
		return m[1], m[2]
	}
	text, isJSON := strings.CutPrefix(message, "@cee:")
	if !isJSON {
		return "", ""
	}
	run := decodeLines[struct {
		Sudo struct {
			Accept struct {
				SubmitUser string
				RunArgv    []string
			}
		}
	}](t, text)[0].Sudo.Accept
	return run.SubmitUser, strings.Join(run.RunArgv, " ")
}

func decodeLines[T any](t *testing.T, text string) (all []T) {
	t.Helper()
	for line := range strings.Lines(text) {
		var one T
		if err := json.Unmarshal([]byte(line), &one); err != nil {
			t.Fatalf("cannot parse a line of JSON: %v\n%s", err, line)
		}
		all = append(all, one)
	}
	return all
}

// audit runs `pim-ssh audit` as frank, and returns its JSON output. If the command fails, refusal has its exit code and
// error.
func (w *workload) audit(t *testing.T, want accounting, args ...string) (out, refusal string) {
	if want == allVerified {
		args = append(args, "--require-complete")
	}
	got := w.pim(t, "frank", slices.Concat([]string{"audit"}, args, []string{"--json"})...)
	if got.Code != 0 && got.Code != labtest.ExitIncomplete {
		refusal = fmt.Sprintf("%v: exit code %d\n%s", args, got.Code, got.Err)
	}
	return got.Out, refusal
}

func (w *workload) since() string { return w.began.Std().UTC().Format(time.RFC3339) }

func (w *workload) queryGrants(t *testing.T, host string, want accounting) (a auditAnswer, refusal string) {
	out, refusal := w.audit(t, want, "grants", "--host", host, "--since", w.since())
	for _, g := range decodeLines[struct {
		ID, Kind string
		From     statement.Time
		EndedAt  statement.Time `json:"ended_at"`
		Logins   int
		SudoRuns int `json:"sudo_runs"`
		Commands []summary.Command
		Verdict  verdict.Verdict
	}](t, out) {
		a.verdicts = append(a.verdicts, g.Verdict)
		if g.Kind != summary.ByGrant {
			a.add(g.Logins, activity{host: host, isGlass: true}, g.From)
			a.add(g.SudoRuns, activity{host: host, isGlass: true, isSudo: true}, g.EndedAt)
			continue
		}
		a.add(g.Logins, activity{host: host, grant: g.ID}, 0)
		for _, c := range g.Commands {
			a.add(1, activity{host: string(c.Host), isSudo: true, command: c.Line}, 0)
		}
	}
	return a, refusal
}

// queryEvidence exports an evidence folder for a host, and verifies it as its recipient would. It returns that verdict,
// and the activities in the folder's signed reports.
func (w *workload) queryEvidence(t *testing.T, host string, want accounting) (a auditAnswer, refusal string) {
	folder := fmt.Sprint("evidence-", time.Now().UnixNano())
	out, refusal := w.audit(t, want, "evidence", "--host", host, "--since", w.since(), "--out", folder)
	if refusal != "" {
		return a, refusal
	}
	type result struct {
		Deployment string
		Verdict    verdict.Verdict
	}
	// This exits with 1 if reports are missing, so use its verdict and ignore the exit code.
	out, refusal = w.audit(t, want, "evidence", "verify", folder, "--deployment", decodeLines[result](t, out)[0].Deployment)
	if out == "" {
		return a, refusal
	}
	a.verdicts = append(a.verdicts, decodeLines[result](t, out)[0].Verdict)

	files, _ := filepath.Glob(filepath.Join(w.Tree(t, "desk"), "home/frank", folder, "statements/*.report.json"))
	for _, file := range files {
		var signed statement.Report
		if err := statement.DecodeStrict(read(t, file), &signed); err != nil {
			t.Fatalf("cannot decode the report %s: %v", file, err)
		}
		for _, r := range signed.Each() {
			if string(r.Host) == host && r.At >= w.began {
				a.addReport(r)
			}
		}
	}
	return a, ""
}

func (a *auditAnswer) addReport(r statement.Report) {
	switch host := string(r.Host); {
	case r.What == statement.SessionOpened && r.Service == "sshd":
		a.add(1, activity{host: host, grant: r.Grant}, r.At)
	case r.What == statement.CommandRan:
		a.add(1, activity{host: host, isSudo: true, command: r.Command}, 0)
	case r.What == statement.HostEntered && r.Service == "sshd":
		a.add(1, activity{host: host, isGlass: true}, r.At)
	case r.What == statement.HostLeft:
		for _, item := range r.Items {
			if strings.HasPrefix(item, statement.ItemRecording) {
				a.add(1, activity{host: host, isGlass: true, isSudo: true}, r.At)
			}
		}
	}
}
