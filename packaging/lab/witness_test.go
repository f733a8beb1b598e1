//go:build lab && (medium || slow)

package lab

import (
	"flag"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"pim-ssh/broker/brokertest/soak"
	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/lab/witness"
)

var (
	witnessSeed   = flag.Uint64("witness.seed", 1, "the first seed of TestAuditResultsAgreeWithSSHDAndSudoLogsInRandomScenarios")
	witnessSeeds  = flag.Uint64("witness.seeds", 0, "how many seeds it runs (default: 1, or 40 with the tag soak)")
	witnessSteps  = flag.String("witness.steps", "", "play these steps, such as 'use command', instead of random ones")
	witnessSource = flag.String("witness.source", "", "test the packages that were built in this checkout instead")
)

func TestAuditResultsAgreeWithSSHDAndSudoLogsInRandomScenarios(t *testing.T) {
	t.Parallel()
	const longRun, rounds = 40, 4
	seeds := max(*witnessSeeds, 1)
	if soak.On && *witnessSeeds == 0 {
		seeds = longRun
	}

	var mu sync.Mutex
	total := witness.Counts{}
	t.Cleanup(func() {
		for _, outcome := range slices.Sorted(maps.Keys(total)) {
			t.Logf("%6d %s", total[outcome], outcome)
		}
		for _, kind := range witness.Events {
			if seeds >= longRun && total["event "+kind] == 0 {
				t.Errorf("no seed caused the event %s", kind)
			}
		}
	})

	for seed := *witnessSeed; seed < *witnessSeed+seeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			parallel(t)
			var counts witness.Counts
			if *witnessSteps != "" {
				counts = witness.Play(t, upForWitness(t), seed, strings.Fields(*witnessSteps))
			} else {
				counts = witness.Run(t, upForWitness(t), seed, rounds)
			}
			if counts["uses looked for"] == 0 {
				t.Error("no verified answer had to contain a use")
			}
			mu.Lock()
			defer mu.Unlock()
			for outcome, n := range counts {
				total[outcome] += n
			}
		})
	}
}

func upForWitness(t *testing.T) *labtest.Lab {
	policy, err := filepath.Abs("witness/policy.yaml")
	if err != nil {
		t.Fatal(err)
	}
	flags := []string{"--hosts", fmt.Sprint(len(witness.Hosts)), "--policy", policy}
	if *witnessSource != "" {
		return labtest.UpFrom(t, *witnessSource, flags...)
	}
	return labtest.Up(t, flags...)
}
