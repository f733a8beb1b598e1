package witness

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/lab/labtest"
)

// Hosts lists the hosts that the lab must have. The lab must also have one broker, and use this directory's
// policy.yaml.
var Hosts = []string{"db1", "web1", "h3"}

const (
	stepsPerRound     = 18
	questionsPerRound = 55
	requestsPerRound  = 8 // how many recent requests get a question of their own
	reportsPerRound   = 6
	waitLimit         = 2 * time.Minute
)

// These are the exit codes of pim-ssh that the driver handles specially.
const exitUsage, exitMissing = 2, 4

// Counts maps each outcome, such as "answers: verified" or "event GrantRevoked", to how often it occurred in a run.
type Counts map[string]int

// driver performs one run, and keeps its own record of everything that happened in it.
type driver struct {
	*labtest.Lab
	t      *testing.T
	random *rand.Rand
	counts Counts
	began  time.Time
	names  int

	hosts    []*host
	grants   []*grant
	requests []*request
	uses     []*use
	backup   string
	restores []time.Time

	loginAttempts, sudoAttempts []use // whether or not they succeeded; no row may count more

	lastVisit  time.Time // when visitEveryHost started, at the end of the previous round
	isRepaired bool      // the current round's faults have been undone
}

// Run plays the given number of rounds, each of random steps followed by questions. The first round has no faults, and
// each later one has a few random ones. The seed determines the random choices, but not their timing.
func Run(t *testing.T, lab *labtest.Lab, seed uint64, rounds int) Counts {
	d := &driver{Lab: lab, t: t, random: rand.New(rand.NewPCG(seed, 0)), counts: Counts{}}
	d.began = time.Now()
	d.setUp()
	d.playRound(nil)
	d.retire(pick(d, d.hosts...))
	for range rounds - 1 {
		d.takeBackups()
		d.playRound(d.chooseFaults())
	}
	d.countEvents()
	return d.counts
}

// Play runs the named steps on web1 without faults, and asks a few questions. Use it to check a change quickly.
func Play(t *testing.T, lab *labtest.Lab, seed uint64, steps []string) Counts {
	d := &driver{Lab: lab, t: t, random: rand.New(rand.NewPCG(seed, 0)), counts: Counts{}, began: time.Now()}
	d.setUp()
	for _, name := range steps {
		run := map[string]func(*host){"use": d.useGrant, "command": d.runCommand, "breakglass": d.breakGlass,
			"request": d.requestWithoutGrant, "extension": d.endInExtension}[name]
		if run == nil {
			t.Fatalf("unknown step %q: expected use, command, breakglass, request or extension", name)
		}
		run(d.hosts[slices.Index(Hosts, "web1")])
	}
	d.repair()
	for range 5 * len(steps) {
		d.ask(d.randomQuestion(len(d.uses)))
	}
	d.askAboutRequestsAndReports()
	return d.counts
}

func (d *driver) playRound(chosen []step) {
	d.isRepaired = false
	present := slices.DeleteFunc(slices.Clone(d.hosts), func(h *host) bool { return h.isGone })
	focus := pick(d, present...) // most steps go to one host, so that they affect each other
	play := func(s step) {
		h := focus
		if d.happens(15) {
			h = pick(d, present...)
		}
		if !h.isGone {
			s.run(d, h)
		}
	}
	var weighted []step
	for _, s := range work {
		weighted = append(weighted, slices.Repeat([]step{s}, s.percent)...)
	}

	for range 3 {
		d.request(focus)
	}
	for i := range len(chosen) + 1 {
		steps := max(4, stepsPerRound/(len(chosen)+1))
		// Sometimes start with a fault, because a loss is hardest to detect when the host has not reported anything
		// yet.
		if i == 0 && len(chosen) > 0 && d.happens(60) {
			steps = 0
		}
		for range steps {
			play(pick(d, weighted...))
		}
		for range max(1, steps/4) {
			play(step{run: (*driver).requestWithoutGrant})
		}
		for range 3 {
			d.ask(d.randomQuestion(3))
		}
		if i < len(chosen) {
			play(chosen[i])
		}
	}

	d.repair()
	for range questionsPerRound {
		d.ask(d.randomQuestion(pick(d, 20, 20, len(d.uses))))
	}
	d.askAboutRequestsAndReports()
}

func (d *driver) askAboutRequestsAndReports() {
	ungranted := slices.DeleteFunc(slices.Clone(d.requests), func(r *request) bool { return r.isGranted })
	for _, r := range ungranted[max(0, len(ungranted)-requestsPerRound):] {
		d.ask(d.questionAbout(r))
	}
	for range reportsPerRound {
		d.askNarrowReport()
		d.askWebPage()
	}
	d.askReport()
}

// step is an action or a fault that the driver can apply to a host.
type step struct {
	percent int // for an action, its share of all actions; for a fault, its chance in each round
	run     func(*driver, *host)
}

func pick[T any](d *driver, all ...T) T { return all[d.random.IntN(len(all))] }

func (d *driver) happens(percent int) bool { return d.random.IntN(100) < percent }

func (d *driver) newName(prefix string) string {
	d.names++
	return fmt.Sprintf("%s%04d", prefix, d.names)
}

func (d *driver) logf(format string, args ...any) {
	d.t.Logf("%s %s", time.Now().UTC().Format("15:04:05.0"), fmt.Sprintf(format, args...))
}

// fail marks the test as failed, and continues. It prints only the first failure of each kind, and counts the rest.
func (d *driver) fail(kind, format string, args ...any) {
	d.counts["failure: "+kind]++
	if d.counts["failure: "+kind] == 1 {
		d.t.Errorf("FAILURE: %s: %s", kind, fmt.Sprintf(format, args...))
	}
}

// pim runs pim-ssh as a user. No argument may contain a space.
func (d *driver) pim(user, format string, args ...any) labtest.Result {
	return d.As(d.t, user, strings.Fields("pim-ssh "+fmt.Sprintf(format, args...))...)
}

// act runs a pim-ssh command that changes something, and logs it. A refusal does not fail the test, because random
// commands are often refused, but a usage error does.
func (d *driver) act(user, format string, args ...any) labtest.Result {
	got := d.pim(user, format, args...)
	if got.Code == exitUsage {
		d.t.Fatalf("the driver ran pim-ssh with invalid arguments: %s", got.Err)
	}
	refusal := ""
	if got.Code != 0 {
		refusal = ": " + got.Err
	}
	d.logf("%s: %s%s", user, fmt.Sprintf(format, args...), refusal)
	return got
}

// root runs a shell script as root on a machine, and returns its output. It stops the test if the script fails.
func (d *driver) root(machine, script string) string {
	return d.Exec(d.t, machine, "sh", "-ec", script).Want(d.t, 0).Out
}

// period is a time range that includes both of its ends.
type period struct{ since, until time.Time }

var forever = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

func (p period) overlaps(other period) bool {
	return !p.since.After(other.until) && !other.since.After(p.until)
}

func (p period) contains(other period) bool {
	return !other.since.Before(p.since) && !other.until.After(p.until)
}

func (p period) has(at time.Time) bool { return p.contains(period{at, at}) }

func (p period) widened(by time.Duration) period { return period{p.since.Add(-by), p.until.Add(by)} }

func (p period) shifted(by time.Duration) period { return period{p.since.Add(by), p.until.Add(by)} }

func timestamp(at time.Time) string { return at.UTC().Format(time.RFC3339) }
