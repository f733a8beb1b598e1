package seeded

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// recorder is a testing.TB that collects failure messages instead of failing the test.
type recorder struct {
	testing.TB
	failures []string
}

func (r *recorder) Errorf(format string, args ...any) {
	r.failures = append(r.failures, fmt.Sprintf(format, args...))
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.Errorf(format, args...)
	runtime.Goexit()
}

// failuresOf runs a test with these flags, and returns its failures.
func failuresOf(t *testing.T, seed, seeds uint64, test func(testing.TB)) string {
	defer func(seed, seeds uint64) {
		*seedFlag = seed
		*seedsFlag = seeds
	}(*seedFlag, *seedsFlag)
	*seedFlag = seed
	*seedsFlag = seeds
	r := &recorder{TB: t}
	done := make(chan struct{})
	go func() {
		defer close(done)
		test(r)
	}()
	<-done
	return strings.Join(r.failures, "\n")
}

func TestFailureShowsLowestFailingSeedAndRerunCommand(t *testing.T) {
	for want, fail := range map[string]func() error{
		"seed 7: wrong":        func() error { return errors.New("wrong") },
		"seed 7: panic: wrong": func() error { panic("wrong") },
	} {
		got := failuresOf(t, 0, 0, func(t testing.TB) {
			Run(t, 100, func(c *Case) error {
				if c.Seed >= 7 {
					return fail()
				}
				return nil
			})
		})
		command := "go test -tags root,slow ./broker/brokertest/seeded -run '^" + t.Name() + "$' -seed 7"
		if !strings.HasPrefix(got, want) || !strings.HasSuffix(got, command) {
			t.Errorf("got %q, want %q and %q", got, want, command)
		}
	}
}

func TestCommandLineFlagsChooseWhichRandomSeedsRun(t *testing.T) {
	for _, c := range []struct {
		seed, seeds uint64
		want        []uint64
	}{{0, 0, []uint64{1, 2, 3}}, {9, 0, []uint64{9}}, {0, 2, []uint64{1, 2}}, {9, 2, []uint64{9, 10}}} {
		seen := make(chan uint64, 3)
		failuresOf(t, c.seed, c.seeds, func(t testing.TB) {
			Run(t, 3, func(c *Case) error { seen <- c.Seed; return nil })
		})
		var got []uint64
		for len(seen) > 0 {
			got = append(got, <-seen)
		}
		slices.Sort(got)
		if !slices.Equal(got, c.want) {
			t.Errorf("-seed %d -seeds %d ran %v, want %v", c.seed, c.seeds, got, c.want)
		}
	}
}

func TestRandomizedTestFailsIfARequiredOutcomeIsTooRare(t *testing.T) {
	test := func(t testing.TB) {
		Run(t, 100, func(c *Case) error {
			if c.Seed <= 2 {
				c.Count("enough")
			}
			if c.Seed == 1 {
				c.Count("rare", "rare", "rare")
			}
			return nil
		}).Require(t, 2, "enough", "rare", "never")
	}
	want := "starved: 1.00 % of 100 cases reached \"rare\", but 2 % must\nstarved: none of 100 cases reached \"never\""
	if got := failuresOf(t, 0, 0, test); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := failuresOf(t, 5, 0, test); got != "" {
		t.Errorf("one seed: %s", got)
	}
}

func TestFixtureSharedBetweenCasesDependsOnlyOnTheSeed(t *testing.T) {
	one := Shared(10, (*rand.Rand).Uint64)
	other := Shared(10, (*rand.Rand).Uint64)
	if one(&Case{Seed: 10}) != one(&Case{Seed: 19}) || one(&Case{Seed: 19}) == one(&Case{Seed: 20}) {
		t.Error("the seeds 10 to 19, and no others, must share a value")
	}
	if one(&Case{Seed: 25}) != other(&Case{Seed: 25}) {
		t.Error("the value depends on the seeds that ran before")
	}
}

func TestShrinkingAFailingCaseKeepsOnlyTheStepsThatItNeeds(t *testing.T) {
	for seed := range uint64(50) {
		steps := NewRand(seed).Perm(40)
		isNeeded := func(step int) bool { return step < int(seed%5) }
		want := slices.DeleteFunc(slices.Clone(steps), func(step int) bool { return !isNeeded(step) })
		got := Shrink(steps, func(some []int) bool {
			return !slices.ContainsFunc(want, func(step int) bool { return !slices.Contains(some, step) })
		})
		if !slices.Equal(got, want) {
			t.Errorf("seed %d: got %v, want %v", seed, got, want)
		}
	}
}
