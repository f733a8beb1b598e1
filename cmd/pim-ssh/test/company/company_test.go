//go:build root && slow

package company

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"pim-ssh/broker/brokertest/seeded"
)

var (
	stepsFlag     = flag.String("steps", "", "play these steps of the simulated company, instead of random ones")
	shrinkFlag    = flag.Bool("shrink", false, "shrink the simulated company's failing steps, which takes minutes")
	companiesFlag = flag.Int("companies", 5, "how many simulated companies run at once")
)

// seedsForAllPairs is the number of seeds from which a run must have covered every sequence of two step kinds.
const seedsForAllPairs = 300

func TestSimulatedCompanyStaysConsistentThroughAYearOfRandomOperations(t *testing.T) {
	program := brokerWithCompanyClock(t)
	if os.Getenv("COMPANY_HAS_OWN_NETWORK") != "" {
		setUpOwnNetwork(t)
		newCompany(t, program).play(strings.Fields(*stepsFlag))
		return
	}
	if *stepsFlag != "" {
		if _, err := playAndShrink(t, program, strings.Fields(*stepsFlag)); err != nil {
			t.Fatal(err)
		}
		return
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(*companiesFlag)) // seeded runs that many, and a company mostly waits
	outcomes := seeded.Run(t, 7, func(c *seeded.Case) error {
		steps := randomYear(c.Rand, c.Seed)
		t.Logf("seed %d begins: %s", c.Seed, steps)
		reached, err := playAndShrink(t, program, steps)
		c.Count(append(reached, "a year")...)
		if err != nil {
			t.Errorf("seed %d: %v", c.Seed, err)
		}
		return nil // so that one run shows every seed that fails
	})
	if t.Failed() {
		return
	}
	outcomes.Require(t, 0, "steps run at the same time", "a command is killed", "a stale file is refused",
		"a stale file without a revision is refused")
	outcomes.Require(t, 0, "audit grants is incomplete", "audit grants is verified", "audit play is verified",
		"audit evidence is verified", "audit report is verified")
	for first := range stepKinds() {
		outcomes.Require(t, 0, first)
		for second := range stepKinds() {
			if outcomes.Cases("a year") >= seedsForAllPairs {
				outcomes.Require(t, 0, first+", then "+second)
			}
		}
	}
}

// randomSteps returns eleven steps: two concurrent policy changes, two other concurrent steps, two whose commands are
// killed, one that can lose audit data, and two sequences of two. The seed's number selects the sequences, so that
// consecutive seeds cover all of them.
func randomSteps(r *rand.Rand, seed uint64) []step {
	kinds := slices.Sorted(maps.Keys(stepKinds()))
	weighted := append(slices.Clone(kinds), "reinstall", "handover") // these two affect later steps the most
	revising := slices.DeleteFunc(slices.Clone(kinds), func(kind string) bool { return !stepKinds()[kind].revises })
	losing := []string{"restore", "offline", "rollback", "restore", "offline"}
	groups := [][]step{
		randomPair(r, revising),
		randomPair(r, weighted),
		{{kind: weighted[r.IntN(len(weighted))], manner: killed}, {kind: kinds[len(kinds)-1-int(seed-1)%len(kinds)], manner: killed}},
		{{kind: losing[int(seed)%len(losing)]}},
	}
	for half := range 2 {
		sequence := (2*int(seed-1) + half) % (len(kinds) * len(kinds))
		groups = append(groups, []step{{kind: kinds[sequence/len(kinds)]}, {kind: kinds[sequence%len(kinds)]}})
	}
	r.Shuffle(len(groups), func(i, j int) { groups[i], groups[j] = groups[j], groups[i] })
	return slices.Concat(groups...)
}

func randomPair(r *rand.Rand, kinds []string) []step {
	for {
		first := kinds[r.IntN(len(kinds))]
		second := kinds[r.IntN(len(kinds))]
		if canPair(first, second) {
			return []step{{kind: first, manner: together}, {kind: second}}
		}
	}
}

// randomYear spreads random steps over a year.
func randomYear(r *rand.Rand, seed uint64) (words []string) {
	steps := randomSteps(r, seed)
	isSecondOfPair := func(i int) bool { return i > 0 && steps[i-1].manner == together }
	breaks := slices.DeleteFunc(r.Perm(len(steps)), isSecondOfPair)[:4]
	for range 15 {
		steps[breaks[r.IntN(len(breaks))]].days += 25
	}
	if r.IntN(3) == 0 {
		words = append(words, "delay")
	}
	if seed%2 == 1 {
		words = append(words, "solo")
	}
	for _, s := range steps {
		s.choices = r.Uint64N(100)
		words = append(words, s.String())
	}
	if r.IntN(4) == 0 {
		words = append(words, "busy")
	}
	return words
}

var (
	reachedLine = regexp.MustCompile(`(?m)^reached: (.*)\n`)
	failureLine = regexp.MustCompile(`(?m)^(?:failed|panic): .*`)
)

// playAndShrink plays the steps, and returns the outcomes that they reached. If they fail and -shrink is set, it looks
// for the fewest steps that fail in the same way.
//
// Each run is a separate process, because the commands use the working directory and keep files open until they exit. It
// also gets its own network namespace, so that steps can cut links.
func playAndShrink(t *testing.T, program string, steps []string) (reached []string, err error) {
	play := func(steps []string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^TestSimulatedCompanyStaysConsistentThroughAYearOfRandomOperations$", "-test.timeout=15m",
			"-steps= "+strings.Join(steps, " "))
		cmd.Env = append(os.Environ(), "COMPANY_BROKER="+program, "COMPANY_HAS_OWN_NETWORK=y", "GOMAXPROCS=1", "GOGC=400")
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
		output, err := cmd.CombinedOutput()
		return string(output), err
	}
	output, err := play(steps)
	if err == nil {
		for _, line := range reachedLine.FindAllStringSubmatch(output, -1) {
			reached = append(reached, line[1])
		}
		return reached, nil
	}
	if *shrinkFlag {
		steps = seeded.Shrink(steps, func(fewer []string) bool {
			shorter, err := play(fewer)
			isSame := err != nil && failureLine.FindString(shorter) == failureLine.FindString(output)
			if isSame {
				output = shorter
			}
			return isSame
		})
	}
	return nil, fmt.Errorf("-steps '%s' fails; add -shrink to find the fewest steps\n%s", strings.Join(steps, " "),
		reachedLine.ReplaceAllString(output, ""))
}

func TestBrokersAndHostsCatchUpWithRestores(t *testing.T) {
	t.Parallel()
	program := brokerWithCompanyClock(t)
	for name, steps := range map[string]string{
		"its operator has left": "request:1:1 review:1:1 request:2:1 away:1:1 away:2:0 restore:4:1 handover:1:1 broker:1:1",
		"there were two":        "restore:4:0 restore:4:1 broker:1:1",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if _, err := playAndShrink(t, program, strings.Fields(steps)); err != nil {
				t.Fatal(err)
			}
		})
	}
}
