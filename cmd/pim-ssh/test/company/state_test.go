//go:build root && slow

package company

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pim-ssh/broker/api/issuer/issuertest"
	"pim-ssh/broker/brokertest/seeded"
	"pim-ssh/pam/hosttest"
)

// company holds a simulated deployment, its users, and the state that the test expects. The test's working directory is
// the admins' shared checkout of policy.yaml.
type company struct {
	t            *testing.T
	dir          string
	program      string             // the path of pim-brokerd
	clock        hosttest.FakeClock // the clock of the users' computers
	passed       time.Duration
	brokerClocks []*atomic.Int64

	corp      *issuertest.Provider
	github    *issuertest.Actions
	chat      *chatServer
	brokers   map[string]*companyBroker
	hosts     map[string]*companyHost
	addresses map[string]string // by host name; a reinstalled host keeps its address
	racks     map[string]string // each host's rack label, which no role uses and which survives a reinstall

	computers      map[string]*computer
	bestInformed   *computer // a computer that has the newest revision
	newestRevision string    // the hash of that revision
	stewards       []string
	operator       string // one of the stewards
	successor      string // the next operator, during a handover
	engineers      []string
	leavers        []string
	copies         []string // earlier texts of policy.yaml

	hasExpired bool // whether the policy has ever expired
	hasDelay   bool
	threshold  int // how many stewards must sign a revision
	setUpAt    time.Time
	renewedAt  time.Time
	backedUpAt time.Time
	backupTo   string
	history    history

	expectedAlerts []string // the alert rules that may have open alerts

	steps       []step // the steps that have not started yet
	lastKind    string
	choices     *rand.Rand
	kills       *rand.Rand           // chooses when commands are killed; nil if this step has no kills
	paired      *pairedStep          // the concurrent step that holds the lock, or nil
	race        atomic.Pointer[race] // the latest race; atomic because the ssh-agents read it
	busy        map[string]bool      // the users, hosts and resources (see below) that unfinished steps have reserved
	endRevision func()               // completes the revision that is waiting, if any
	isRestoring bool
	serial      int
	transcript  []string
}

const (
	day       = 24 * time.Hour
	thePolicy = "the policy"
	allHosts  = "all hosts"
	aStep     = "a step" // reserved while two steps overlap
)

// step is one thing that happens at the company, written as KIND:CHOICES:DAYS[:MANNER]. CHOICES seeds the step's random
// choices, so that they stay the same when other steps are removed. DAYS is how many days pass before the step. If it is
// 0, the step may start while the previous one is waiting for someone.
type step struct {
	kind    string
	choices uint64
	days    int
	manner  string // "", together or killed
}

const (
	together = "together" // the step runs at the same time as the next one
	killed   = "killed"   // its commands are killed at random points, and repeated
)

func (s step) String() string {
	return strings.TrimSuffix(fmt.Sprintf("%s:%d:%d:%s", s.kind, s.choices, s.days, s.manner), ":")
}

func newCompany(t *testing.T, program string) *company {
	dir, err := os.MkdirTemp("", "company") // the paths of sockets must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	c := &company{t: t, dir: dir, program: program, corp: issuertest.New(t), github: issuertest.NewActions(t),
		chat: newChatServer(t), brokers: map[string]*companyBroker{}, hosts: map[string]*companyHost{},
		computers: map[string]*computer{}, busy: map[string]bool{}, addresses: map[string]string{}, choices: seeded.NewRand(0),
		threshold: 2}
	c.corp.SetClock(c.now)
	c.github.SetClock(c.now)
	c.setCommandClock()
	t.Chdir(c.newDir("checkout"))
	return c
}

// play sets up the company and runs the steps. Three words are options instead of steps: "delay" turns on stewards.delay,
// "solo" lets one steward change the policy, and "busy" logs enough events for archiving to start.
func (c *company) play(words []string) {
	for _, word := range words {
		if word == "delay" || word == "solo" || word == "busy" {
			continue
		}
		var s step
		fields, _ := fmt.Sscan(strings.ReplaceAll(word, ":", " "), &s.kind, &s.choices, &s.days, &s.manner)
		if fields < 3 || stepKinds()[s.kind].run == nil || !slices.Contains([]string{"", together, killed}, s.manner) {
			c.t.Fatalf("%q is not KIND:CHOICES:DAYS[:MANNER]", word)
		}
		c.steps = append(c.steps, s)
	}
	year := c.steps
	c.steps = nil
	if slices.Contains(words, "solo") {
		c.threshold = 1
	}
	c.setUp(slices.Contains(words, "delay"))
	if slices.Contains(words, "busy") {
		c.fillLog()
	}
	c.transcript = nil
	c.steps = year
	for len(c.steps) > 0 {
		c.keepCopy()
		c.takeStep()
	}
	c.trace("# the end of the year")
	c.review()
	c.publishStaleFiles()
}

func (c *company) takeStep() {
	s := c.steps[0]
	c.steps = c.steps[1:]
	outer := c.choices
	wasBusy := maps.Clone(c.busy)
	c.choices = seeded.NewRand(s.choices)
	if s.days > 0 {
		c.passDays(s.days)
	}
	switch {
	case s.manner == together && len(c.steps) > 0 && canPair(s.kind, c.steps[0].kind):
		next := c.steps[0]
		c.steps = c.steps[1:]
		c.withoutOverlap(func() { c.takeTogether(s, next) })
	case s.manner == killed:
		c.kills = seeded.NewRand(s.choices)
		c.withoutOverlap(func() { c.runStep(s) })
		c.kills = nil
		c.checkPolicy()
	default:
		c.runStep(s)
	}
	c.choices = outer
	c.busy = wasBusy
}

func (c *company) runStep(s step) {
	c.choices = seeded.NewRand(s.choices)
	c.trace("# %s", s)
	c.markReached(s.kind)
	if c.lastKind != "" {
		c.markReached(c.lastKind + ", then " + s.kind)
	}
	c.lastKind = s.kind
	c.expectAlerts(stepKinds()[s.kind].alerts)
	stepKinds()[s.kind].run(c)
}

func (c *company) expectAlerts(rules string) {
	c.expectedAlerts = append(c.expectedAlerts, strings.Fields(rules)...)
}

// meanwhile is called where a step waits for someone. It runs the next step now, if that step is due and may overlap this
// one, and reports whether it did.
func (c *company) meanwhile() (happened bool) {
	if len(c.steps) == 0 || c.steps[0].days > 0 || c.steps[0].manner != "" || c.busy[aStep] || c.isRestoring {
		return false
	}
	next := stepKinds()[c.steps[0].kind]
	if next.isAlone || (next.revises && c.busy[thePolicy]) || (next.removesHost && c.busy[allHosts]) {
		return false
	}
	c.trace("# meanwhile:")
	c.markReached("steps overlap")
	c.busy[aStep] = true
	c.takeStep()
	delete(c.busy, aStep)
	c.trace("# back to the step that waited")
	return true
}

// pick returns one of the names that no waiting step uses, and reserves it until the end of this step.
func (c *company) pick(names ...string) string {
	free := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return c.busy[name] })
	name := free[c.choices.IntN(len(free))]
	c.busy[name] = true
	return name
}

func (c *company) now() time.Time { return c.clock.Wall().Round(0) }

// advanceClocks moves all clocks forward. It reconnects the hosts, because their timers do not notice the jump.
func (c *company) advanceClocks(d time.Duration) {
	c.pause(stepNeedsQuiet)
	c.trace("# %s pass", d)
	online := c.onlineHosts()
	for _, h := range online {
		h.disconnect()
	}
	c.clock.Pass(d)
	c.passed += d
	c.setCommandClock()
	for _, clock := range c.brokerClocks {
		clock.Add(int64(d))
	}
	for _, h := range c.hosts {
		h.Clock.Pass(d)
	}
	for _, h := range online {
		h.connect()
	}
}

// passDays moves the clocks forward by whole days. Afterwards the stewards renew the policy if it has expired or soon
// will.
func (c *company) passDays(days int) {
	c.advanceClocks(time.Duration(days) * day)
	dueAt := c.now()
	if c.now().Sub(c.renewedAt) > 90*day {
		c.markReached("the policy expires")
		c.hasExpired = true
	}
	if c.now().Sub(c.renewedAt) > 74*day {
		c.withoutOverlap(c.renew)
	}
	c.awaitDailyReports(dueAt)
}

// withoutOverlap calls do, and prevents later steps from starting during the call.
func (c *company) withoutOverlap(do func()) {
	later := c.steps
	c.steps = nil
	do()
	c.steps = later
}

func (c *company) newName(prefix string) string {
	c.serial++
	return prefix + strconv.Itoa(c.serial)
}

func (c *company) newDir(name string) string {
	dir := filepath.Join(c.dir, c.newName(name+"-"))
	c.must(os.Mkdir(dir, 0o700))
	return dir
}

func (c *company) write(path, text string) { c.must(os.WriteFile(path, []byte(text), 0o600)) }

func (c *company) read(path string) string {
	data, err := os.ReadFile(path)
	c.must(err)
	return string(data)
}

// markReached prints that an outcome occurred. TestSimulatedCompanyStaysConsistentThroughAYearOfRandomOperations counts
// these lines to check what the seeds have covered.
func (c *company) markReached(outcome string) { fmt.Println("reached:", outcome) }

// trace adds a line to the transcript that is printed if the test fails.
func (c *company) trace(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	if c.paired != nil {
		line = fmt.Sprintf("[%s:%d] %s", c.paired.kind, c.paired.choices, line)
	}
	if testing.Verbose() {
		fmt.Println(time.Now().Format("04:05.00"), line)
	}
	if len(c.transcript) == 0 || c.transcript[len(c.transcript)-1] != line {
		c.transcript = append(c.transcript, line)
	}
}

// fail prints the transcript and the end of each log, and stops the test. When shrinking, two failures count as the same
// if their what arguments are equal.
func (c *company) fail(what string, details any) {
	c.t.Helper()
	fmt.Printf("%s\n\nfailed: %s\n%v\n", strings.Join(c.transcript, "\n"), what, details)
	for name, b := range c.brokers {
		fmt.Printf("\nthe log of %s:\n%s", name, lastLines(b.log.String()))
	}
	for name, h := range c.hosts {
		fmt.Printf("\nthe log of %s:\n%s", name, lastLines(h.Log.String()))
	}
	c.t.Fatal(what)
}

func lastLines(text string) string {
	lines := slices.DeleteFunc(strings.SplitAfter(text, "\n"), func(line string) bool { return strings.Contains(line, " event=") })
	return strings.Join(lines[max(0, len(lines)-7):], "")
}

func (c *company) must(err error) {
	c.t.Helper()
	if err != nil {
		c.fail("an unexpected error", err)
	}
}

// await retries check until it returns nil. After a minute, it fails the test with the message what.
func (c *company) await(what string, check func() error) {
	c.t.Helper()
	end := time.Now().Add(time.Minute)
	for pause := 200 * time.Millisecond; ; pause = min(2*pause, 2*time.Second) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			c.fail(what, err)
		}
		c.unlocked(func() { time.Sleep(pause) })
	}
}
