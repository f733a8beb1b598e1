package breakglass

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/breakglasskit"
)

// With one recovery key, a login by that key alone is no failure. It would also be a third session, which brokers take
// for a real one.
func TestBreakGlassDrillTriesSingleKeyOnlyIfSeveralAreRequired(t *testing.T) {
	dir := t.TempDir()
	const acceptsAnyKey = "#!/bin/sh\necho inactive 0\n"
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(acceptsAnyKey), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	for needed, want := range map[int]int{1: 0, 2: 1} {
		k := breakglasskit.Kit{Hosts: []breakglasskit.Host{{Name: "db1"}}}
		k.Needed = needed
		k.Custodians = map[policy.CustodianName]statement.Key{}
		for i := range needed {
			k.Custodians[policy.CustodianName(fmt.Sprint("c", i+1))] = ""
		}
		a := custodianAgent{kit: k, dir: dir,
			identities: map[policy.CustodianName]string{"c1": "c1", "c2": "c2"}}
		if failures := a.withoutAgent(t.Context(), "db1"); len(failures) != want {
			t.Errorf("with %d needed: %q", needed, failures)
		}
	}
}
