package witness

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"pim-ssh/packaging/lab/labtest"
)

// question is an audit query: a period and some filters. An empty filter matches everything.
type question struct {
	period
	user, role, host, account string
	tier                      string // only `audit report` has this filter
	all, isEvidence, noIndex  bool
	asked                     time.Time
}

func (q question) flags() string {
	flags := "--since " + timestamp(q.since)
	if !q.until.Equal(forever) {
		flags += " --until " + timestamp(q.until)
	}
	for _, filter := range [][2]string{{"user", q.user}, {"role", q.role}, {"host", q.host}, {"account", q.account}} {
		if filter[1] != "" {
			flags += " --" + filter[0] + " " + filter[1]
		}
	}
	if q.tier != "" {
		flags += " --label tier=" + q.tier
	}
	if q.all {
		flags += " --all"
	}
	if q.noIndex {
		flags += " --no-index"
	}
	return flags
}

// hasHost reports whether q may be about h.
func (q question) hasHost(h *host) bool {
	return cmp.Or(q.host, h.name) == h.name && (q.tier == "" || slices.Contains(h.tiers, q.tier))
}

// randomQuestion returns a question about the time around one of the last `recent` uses. Most of its filters match that
// use, because a narrow question is the most likely to get a verified answer.
func (d *driver) randomQuestion(recent int) (q question) {
	u := pick(d, d.uses[max(0, len(d.uses)-recent):]...)
	distance := func() time.Duration { return pick[time.Duration](d, 0, 0, 0, 1, 3, 20, 20, 3600) * time.Second }
	q.since = u.at.since.Truncate(time.Second).Add(-distance())
	q.until = u.at.until.Truncate(time.Second).Add(time.Second + distance())
	if d.happens(10) {
		q.until = forever
	}

	if d.happens(10) {
		u = pick(d, d.uses...)
	}
	q.user = pick(d, "", pick(d, u.users...))
	q.host = pick(d, "", u.host.name, u.host.name)
	if allowing := d.allowing(u); len(allowing) > 0 && d.happens(35) {
		q.role = pick(d, allowing...).name
	}
	q.noIndex = d.happens(25)
	q.isEvidence = d.happens(6)
	q.all = !q.isEvidence && d.happens(30)
	if !q.isEvidence && d.happens(45) {
		q.account = u.account
		if u.kind == byCommand && d.happens(50) { // check that the role's sudo rights do not make a command grant match
			q.account = pick(d, "postgres", "root")
		}
	}
	return q
}

// allowing returns the grants that could have allowed u.
func (d *driver) allowing(u *use) []*grant {
	return slices.DeleteFunc(slices.Clone(d.grants), func(g *grant) bool { return !g.allows(u) })
}

// jsonLine is one line of an audit command's JSON output: either a row, or the last line with the verdict. It has only
// the fields that the driver reads.
type jsonLine struct {
	ID, Kind, Person, Role string
	Custodians             []string
	From                   time.Time
	Logins                 int
	Commands               []struct{ Host, Account, Command string }
	SudoRuns               int `json:"sudo_runs"`
	Outside                int `json:"uses_outside_period"`
	Command, Input         string
	CommandStarted         time.Time `json:"command_started"`
	ExitStatus             *int      `json:"exit_status"`
	Reason, Ticket, State  string
	RequestedAt            time.Time `json:"requested_at"`
	EndedAt                time.Time `json:"ended_at"`
	EndedBy                string    `json:"ended_by"`
	MFA                    struct{ Method string }
	Approvals              []struct {
		Person string
		At     time.Time
	}
	Grants      []string // the IDs of the grants in a report
	Accesses    []jsonLine
	NotEnforced []struct{ Host string } `json:"not_enforced"`
	Verdict     struct {
		State   string
		Reasons []struct{ Code, Host string }
	}
}

func (d *driver) decode(got labtest.Result) (lines []jsonLine) {
	for decoder := json.NewDecoder(strings.NewReader(got.Out)); decoder.More(); {
		var l jsonLine
		if err := decoder.Decode(&l); err != nil {
			d.t.Fatalf("cannot decode the JSON output: %v\n%s", err, got.Out)
		}
		lines = append(lines, l)
	}
	return lines
}

// ask runs an audit query and checks the answer. If the answer should be verified but is incomplete, it retries until
// waitLimit, because hosts' reports may still be in transit.
func (d *driver) ask(q question) {
	const wronglyIncomplete = "a period without a fault is not verified"
	d.counts["questions"]++
	for began := time.Now(); ; d.idle(nil) {
		state, got := d.askOnce(q)
		switch {
		case state != "incomplete" || d.mayBeIncomplete(q):
			d.counts["answers: "+state]++
			return
		case time.Since(began) > waitLimit || d.counts["failure: "+wronglyIncomplete] > 0:
			d.fail(wronglyIncomplete, "%s\n%s", q.flags(), got.Err)
			return
		}
	}
}

// askOnce runs the query once, and returns the verdict. If that is "verified", it checks the answer's content.
func (d *driver) askOnce(q question) (state string, got labtest.Result) {
	folder := "/tmp/" + d.newName("evidence")
	command := "grants --with-verdict"
	if q.isEvidence {
		command = "evidence --out " + folder + pick(d, "", " --all-reports")
	}
	q.asked = time.Now()
	got = d.pim("frank", "audit %s --json %s", command, q.flags())
	lines := d.decode(got)
	if q.isEvidence && got.Code == exitMissing {
		return "no evidence", got
	}
	isAnswered := got.Code == 0 || got.Code == labtest.ExitIncomplete
	if !isAnswered || len(lines) == 0 || lines[len(lines)-1].Verdict.State == "failed" {
		d.fail("the audit fails on an untampered log", "%s %s\n%s", command, q.flags(), got.Err)
		return "failed", got
	}

	last := lines[len(lines)-1]
	a := answer{d, q, lines[:len(lines)-1], command + " " + q.flags() + "\n" + got.Out}
	isLoss := func(r struct{ Code, Host string }) bool { return r.Code != "running" }
	switch {
	case got.Code == 0 && slices.ContainsFunc(last.Verdict.Reasons, isLoss), got.Code != 0 && last.Verdict.State == "verified":
		d.fail("the exit code contradicts the verdict", "%d: %s", got.Code, a.text)
	case last.Verdict.State != "verified":
	case q.isEvidence:
		a.rows = last.Accesses
		a.checkEvidence(d.root("desk", "cat "+folder+"/statements/*.json"))
	default:
		a.checkRows()
		a.checkRequests()
		a.checkModes(last)
	}
	return last.Verdict.State, got
}

// mayBeIncomplete reports whether the verdict "incomplete" is acceptable for q. It is if a fault overlaps q's period or
// one of the grants in that period, or if the round's faults have not been repaired yet.
func (d *driver) mayBeIncomplete(q question) bool {
	// A restore may have lost the outcome of any request that was still pending in the backup.
	mayBeLost := func(r *request) bool {
		return !r.isGranted && q.overlaps(r.filed.widened(time.Second)) && slices.ContainsFunc(d.restores, r.filed.since.Before)
	}
	if q.all && slices.ContainsFunc(d.requests, mayBeLost) {
		return true
	}

	for _, h := range d.hosts {
		if cmp.Or(q.host, h.name) != h.name {
			continue
		}
		for _, fault := range h.faults {
			joins := func(g *grant) bool {
				return slices.Contains(g.hosts, h.name) && g.window.overlaps(fault) && g.window.widened(time.Second).overlaps(q.period)
			}
			if q.overlaps(fault) || slices.ContainsFunc(d.grants, joins) {
				return true
			}
		}
	}
	return !d.isRepaired
}
