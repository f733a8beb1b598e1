package clustertest

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/cluster/transport"
)

// TestChecksReportInjectedBugs breaks the code on purpose: a judge that never finds anything proves nothing. The rarest
// of these faults shows in one seed of five, as nobody may end a grant that lives: a hundred seeds miss it once in 10⁹
// runs, ten did in CI.
func TestChecksReportInjectedBugs(t *testing.T) {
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
						Shape: Setup{Breakage: c.broken}})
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

// TestMajorityCountsRemovedVoters holds the storm to what it may do: it took a disk away while a member that had been
// taken out, and was gone, still had its vote (seed 48).
func TestMajorityCountsRemovedVoters(t *testing.T) {
	var votes []transport.Seat
	for _, name := range []statement.BrokerName{"b1", "b2", "b3", "b4"} {
		votes = append(votes, transport.Seat{Name: name, Votes: true})
	}
	for what, c := range map[string]struct {
		votes int
		gone  string
		want  bool
	}{
		"one of two":                         {2, "b1", false},
		"one of three":                       {3, "b1", true},
		"one of four":                        {4, "b1", true},
		"two of four, one of them taken out": {4, "b1 b4", false},
		"two of three":                       {3, "b1 b2", false},
		"nobody knows who votes":             {0, "", false},
	} {
		if got := majority(votes[:c.votes], func(s transport.Seat) bool {
			return !strings.Contains(c.gone, string(s.Name))
		}); got != c.want {
			t.Errorf("%s: %t", what, got)
		}
	}
}

// TestASeedFixesWhatIsTried plays one seed twice: the scheduler may differ, the plan may not.
func TestASeedFixesWhatIsTried(t *testing.T) {
	for seed := range uint64(50) {
		for stream := range uint64(3) {
			a := newDice(seed, stream, 4)
			b := newDice(seed, stream, 4)
			if x, y := a.Uint64(), b.Uint64(); x != y {
				t.Fatalf("seed %d throws %d and %d", seed, x, y)
			}
		}
	}
	names := map[string]bool{}
	all := slices.Concat(faults, dropFaults)
	for _, f := range all {
		names[f.name] = true
	}
	if len(names) != len(all) {
		t.Errorf("two faults have one name: %v", slices.Sorted(maps.Keys(names)))
	}
}
