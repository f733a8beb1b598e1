//go:build root

package main

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

func TestEndingEnforcementListsTheBlockedKeysThatWillWorkAgain(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	key := h.Chain.Current().People["bob"].Keys[0]
	named := key.Fingerprint() + " of bob"
	for name, command := range map[string]func(context.Context) error{"observe": observeHere, "release": releaseHere} {
		warnings := func(enforcing bool) string {
			h.setEnforcing(enforcing)
			return h.stderrOf(func() { _ = command(t.Context()) }) // enforcement ends even if a later step fails
		}
		h.write(stateDir+"/blocked-keys", "")
		h.write(runDir+"/blocked-keys", "")
		if got := warnings(true); strings.Contains(got, "blocked") {
			t.Errorf("%s, with no blocked key: %s", name, got)
		}

		for _, dir := range []string{runDir, stateDir} {
			h.write(dir+"/blocked-keys", fmt.Sprintf("%s bob 1 2027-01-01T00:00:00Z\n", key))
			if got := warnings(true); strings.Count(got, named) != 1 {
				t.Errorf("%s does not name the key once: %s", name, got)
			}
		}
		if got := warnings(false); strings.Contains(got, named) {
			t.Errorf("%s, on a host that did not enforce: %s", name, got)
		}
	}
}
