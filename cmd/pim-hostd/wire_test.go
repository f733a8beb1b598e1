//go:build root

package main

import (
	"os"
	"testing"

	"pim-ssh/broker/protocol/invite"
)

func TestAgentDoesNotStartWithoutHelperAccountOrEnrolment(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	h.want(run(t.Context()), "cannot find the account "+helperAccount)
	h.write("/etc/passwd", helperAccount+":x:61098:61098::/:/bin/false\n")
	for _, text := range []string{exemptBackup, "a mistake"} {
		h.write(configFile, text)
		h.want(run(t.Context()), "not enrolled")
		if saved, err := os.ReadFile(lastConfig); string(saved) != exemptBackup {
			t.Errorf("the fallback copy has %q, %v", saved, err)
		}
	}
}

func TestCommandsNameAMissingMachineIDOrStateDirectory(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	h.write(configFile, "pool: {name: app, chain: /c, key: /k}\n")
	eachFails := func(says string) {
		t.Helper()
		h.want(run(t.Context()), says)
		h.want(h.enrol(h.token("db1", nil)), says)
		h.want(enrolInPool(t.Context(), false), says)
		_, err := h.join(h.newJoinCode(invite.Host), false)
		h.want(err, says)
	}
	h.must(os.Remove("/etc/machine-id"))
	eachFails("/etc/machine-id")
	h.must(os.RemoveAll(stateDir))
	h.write(stateDir, "")
	eachFails(stateDir)
	h.want(enforceHere(t.Context(), false), stateDir)
}
