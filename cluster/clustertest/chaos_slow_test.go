//go:build slow

package clustertest

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/broker/statement"
)

// Flags that `make chaos` sets.
var (
	seeds     = flag.Uint64("seeds", 0, "how many seeds; 0: three, or twenty with the tag soak")
	minutes   = flag.Float64("minutes", 0, "begin no seed after so many minutes; 0: all of them")
	first     = flag.Uint64("first", 1, "the first seed")
	jobs      = flag.Uint64("jobs", 1, "how many processes share the seeds: keys come from one random source in each")
	job       = flag.Uint64("job", 0, "which of them this is, from 0")
	restore   = flag.Duration("restore", 0, "how long a storm every seed has in a second epoch; 0: one in five")
	archiving = flag.Int64("archive", 0, "after how many seconds every seed may archive an event; 0: one in two archives")
	keep      = flag.String("keep", os.TempDir(), "where the history of a bad seed, or of a crash, is kept")
)

// play runs one seed in its own synctest bubble. The seed also determines the generated keys.
func play(t *testing.T, seed uint64, options Options) (run *Run) {
	t.Helper()
	cryptotest.SetGlobalRandom(t, seed)
	defer func() { // synctest panics if a goroutine stays blocked after the run; report that as a failure
		if p := recover(); p != nil && run != nil {
			run.cluster.fail("%v", p)
		} else if p != nil {
			panic(p)
		}
	}()
	synctest.Test(t, func(t *testing.T) { run = Play(t, seed, options) })
	return run
}

// TestClusterMatchesModelUnderRandomFaults breaks brokers, disks, links and clocks while people work, and compares
// every answer with the model. It ends with the first seed whose history no promise allows, and keeps that.
func TestClusterMatchesModelUnderRandomFaults(t *testing.T) {
	begin := time.Now()
	played := uint64(0)
	all := Totals{}
	many := *seeds
	switch {
	case many > 0:
	case !soak.On:
		many = 3
	default:
		many = 20
	}
	for seed := *first + *job; seed < *first+many; seed += *jobs {
		if *minutes > 0 && time.Since(begin).Minutes() > *minutes {
			break
		}
		good := t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) {
			report := openCrashReport(t, seed)
			run := play(t, seed, Options{Restore: *restore, Keep: statement.Seconds(*archiving),
				Shape: Setup{Live: report, Tune: crashIfAsked}})
			all.Add(run)
			wrong := run.Failures()
			removeCrashReport(t, report) // not deferred, because a panic runs deferred calls
			if len(wrong) > 0 {
				file := filepath.Join(*keep, fmt.Sprintf("chaos-seed-%d.txt", seed))
				err := os.WriteFile(file, []byte(strings.Join(wrong, "\n")+"\n\n"+run.Text()), 0o600)
				t.Errorf("%d things are wrong; all of it is in %s (%v)\n%s", len(wrong), file, err,
					strings.Join(wrong[:min(4, len(wrong))], "\n"))
			}
		})
		if !good {
			t.Fatalf("after %d seeds (%s): make chaos SEED=%d SEEDS=1", played, all, seed)
		}
		played++
	}
	t.Logf("%d seeds in %s: %s", played, time.Since(begin).Round(time.Second), all)
	for _, f := range slices.Concat(faults, dropFaults) {
		if played >= 100 && all.Faults[f.name] == 0 {
			t.Errorf("%q never struck", f.name)
		}
	}
	wanted := []string{reachedDrop, reachedLie, reachedFailure, reachedPeerSnapshot, reachedRestore, reachedResume}
	for _, step := range allSteps {
		wanted = append(wanted, stepDeath.before(step))
	}
	for _, step := range writingSteps {
		wanted = append(wanted, stepFull.before(step))
	}
	for _, what := range wanted {
		if played >= 400 && all.Reached[what] == 0 {
			t.Errorf("never reached: %s", what)
		}
	}
}

// TestChaosChecksDetectInjectedBugs breaks the code on purpose: a judge that never finds anything proves nothing. The
// rarest of these faults shows in one seed of five, as nobody may end a grant that lives: a hundred seeds miss it once
// in 10⁹ runs, ten did in CI.
func TestChaosChecksDetectInjectedBugs(t *testing.T) {
	for name, c := range map[string]struct {
		broken InjectedBug
		faults []string // those that bring it out
		words  []string // one of them must be said
		keep   statement.Seconds
	}{
		"a leader that does not ask whether it still leads": {NoVerify, []string{"stalled and alone"},
			[]string{"stale"}, -1},
		"a raft log that is not synced": {NoSync, []string{"kill all", "kill"},
			[]string{"lost", "data is damaged or was replaced", "differs from the leader's", "different events"}, -1},
		"an event that is applied twice": {ApplyTwice, []string{"kill", "alone"},
			[]string{"audit verify"}, -1},
		"an end that is forgotten": {ForgetEnds, []string{"kill", "alone"},
			[]string{"no order", "it is over"}, -1},
		"a statement that comes too early is obeyed": {ObeyRefusals, []string{"hand over"},
			[]string{"without a true statement"}, 60},
		"a sealed file that is lost": {LoseBundles, []string{"kill"},
			[]string{"000.gz is missing"}, 60},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := uint64(1); seed <= 100; seed++ {
				var run *Run
				synctest.Test(t, func(t *testing.T) {
					run = Play(t, seed, Options{FaultTime: 20 * time.Second, Restore: -1, Faults: c.faults, Keep: c.keep,
						Shape: Setup{Bug: c.broken}})
				})
				wrong := strings.Join(run.Failures(), "\n")
				if slices.ContainsFunc(c.words, func(w string) bool { return strings.Contains(wrong, w) }) {
					t.Logf("seed %d: %.300s", seed, wrong)
					return
				}
			}
			t.Errorf("a hundred seeds, and nothing of %v was said", c.words)
		})
	}
}
