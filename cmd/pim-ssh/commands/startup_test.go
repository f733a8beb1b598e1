package commands

import "testing"

func TestCommandsThatSSHInvokesStartWithFewAllocations(t *testing.T) {
	const limit = 400
	for _, hook := range []string{"match", "known-hosts"} {
		if allocations := testing.AllocsPerRun(5, func() { commandsFor(testEnv(), []string{hook}) }); allocations > limit {
			t.Errorf("%s: %.0f allocations, want at most %d", hook, allocations, limit)
		}
	}
}
