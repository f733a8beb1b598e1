//go:build root && slow

package main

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

// The simulated company is honest people who do ordinary things in a random order for a year, in a deployment with all
// that doctor recommends. See "The simulated company" in packaging/doc/dev/testing.md.

var (
	stepsFlag     = flag.String("steps", "", "play these steps of the simulated company, instead of random ones")
	shrinkFlag    = flag.Bool("shrink", false, "shrink the simulated company's failing steps, which takes minutes")
	companiesFlag = flag.Int("companies", 5, "how many simulated companies run at once")
)

// seedsForAllPairs is how many seeds must reach every pair of kinds of step.
const seedsForAllPairs = 300

func TestCompany(t *testing.T) {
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
	outcomes := seeded.Run(t, 9, func(c *seeded.Case) error {
		reached, err := playAndShrink(t, program, randomYear(c.Rand, c.Seed))
		c.Count(append(reached, "a year")...)
		if err != nil {
			t.Logf("seed %d: %s", c.Seed, failureLine.FindString(err.Error()))
		}
		return err
	})
	for first := range stepKinds() {
		outcomes.Require(t, 0, first)
		for second := range stepKinds() {
			if outcomes.Cases("a year") >= seedsForAllPairs {
				outcomes.Require(t, 0, first+", then "+second)
			}
		}
	}
}

// stepFormat is KIND:CHOICES:DAYS. CHOICES seeds all that is random in the step, so that it stays the same when others
// are left out. DAYS pass before the step. With 0, it begins while the step before it waits for someone.
// Among the steps, the word "delay" turns on stewards.delay, and "busy" logs enough events to fill the archive.
const stepFormat = "%s:%d:%d"

// randomKinds returns the kinds of ten steps. Those that leave the most behind are twice as likely. Two pairs are chosen by
// the seed, so that consecutive seeds go through all pairs.
func randomKinds(r *rand.Rand, seed uint64) (chosen []string) {
	kinds := slices.Sorted(maps.Keys(stepKinds()))
	weighted := append(slices.Clone(kinds), "reinstall", "handover")
	for range 10 {
		chosen = append(chosen, weighted[r.IntN(len(weighted))])
	}
	for half := range 2 {
		pair := int((2*seed + uint64(half)) % uint64(len(kinds)*len(kinds)))
		at := 5*half + r.IntN(4)
		chosen[at] = kinds[pair/len(kinds)]
		chosen[at+1] = kinds[pair%len(kinds)]
	}
	return chosen
}

// randomYear spreads random steps over a year.
func randomYear(r *rand.Rand, seed uint64) (steps []string) {
	kinds := randomKinds(r, seed)
	days := make([]int, len(kinds))
	breaks := r.Perm(len(days))[:4]
	for range 15 {
		days[breaks[r.IntN(len(breaks))]] += 25
	}
	if r.IntN(3) == 0 {
		steps = append(steps, "delay")
	}
	for i, before := range days {
		steps = append(steps, fmt.Sprintf(stepFormat, kinds[i], r.IntN(100), before))
	}
	if r.IntN(4) == 0 {
		steps = append(steps, "busy")
	}
	return steps
}

var (
	reachedLine = regexp.MustCompile(`(?m)^reached: (.*)\n`)
	failureLine = regexp.MustCompile(`(?m)^(?:failed|panic): .*`)
)

// playAndShrink plays each list of steps in a process of its own, because the commands use the working directory and
// keep files open until they exit. It has its own network, in which links can be cut.
func playAndShrink(t *testing.T, program string, steps []string) (reached []string, err error) {
	play := func(steps []string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^TestCompany$", "-test.timeout=15m",
			"-steps= "+strings.Join(steps, " "))
		cmd.Env = append(os.Environ(), "COMPANY_BROKER="+program, "COMPANY_HAS_OWN_NETWORK=y")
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
		"its operator has left": "request:1:1 review:1:1 request:2:1 away:1:1 away:2:0 restore:1:1 handover:1:1 broker:1:1",
		"there were two":        "restore:1:0 restore:1:1 broker:1:1",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if _, err := playAndShrink(t, program, strings.Fields(steps)); err != nil {
				t.Fatal(err)
			}
		})
	}
}
