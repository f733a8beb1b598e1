//go:build root

package main

import (
	"context"
	"os"
	"strings"
	"testing"

	"pim-ssh/pam/enforce/configfiles"
)

// noSystemd is the error with which the first run of enforce fails on a testHost.
const noSystemd = "systemd does not answer"

func TestEnforcementStartsOnlyIfHostIsEnrolledAndItsSettingsAreValid(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	h.want(enforceHere(t.Context(), false), "not enrolled")
	h.must(h.enrol(h.token("db1", nil)))
	h.want(enforceHere(t.Context(), false), noSystemd)
	h.write(configFile, "exmpt: []\n")
	h.want(enforceHere(t.Context(), false), `unknown key "exmpt"`)
	h.wantEnforcing(false)

	// Later, a mistake must not keep a new policy from closing an account.
	h.setEnforcing(true)
	h.want(enforceHere(t.Context(), false), "sshd is not installed")
	if !exists(enforcingDir + "/postgres") {
		t.Error("postgres does not require a grant")
	}
	if printed := h.output(); strings.Contains(printed, "enforces policy") {
		t.Errorf("a failed enforce printed %q", printed)
	}
}

func TestTheAgentReappliesThePolicyOnlyWhileTheHostEnforces(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	h.tool("systemd-run", "exit 1")
	h.want(reapply(t.Context()), "")
	h.setEnforcing(true)
	h.want(reapply(t.Context()), "pim-hostd enforce: exit status 1")
	h.tool("systemd-run", "")
	h.calls()
	h.want(reapply(t.Context()), "")
	if calls := h.calls(); !strings.Contains(calls, "IPAddressDeny=any") {
		t.Errorf("the unit has a network: %s", calls)
	}
	h.write(configfiles.SSHDConfig, "ListenAddress db1.example\n")
	h.want(reapply(t.Context()), "")
	if calls := h.calls(); strings.Contains(calls, "IPAddressDeny") {
		t.Errorf("sshd cannot resolve its own address in the unit: %s", calls)
	}
	h.tool("systemd-run", "rm "+runDir+"/*.out")
	h.want(reapply(t.Context()), "no such file")
}

func TestEnforcementChangeDoesNotRunIfLockIsUnavailable(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	change := func(context.Context) error { return os.ErrInvalid }
	h.want(withLock(t.Context(), change), os.ErrInvalid.Error())
	h.block(enforceLock)
	h.want(withLock(t.Context(), change), enforceLock)
}

func TestCommandsThatEndEnforcementFailUnlessTheyUndoEverything(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	commands := map[string]func(context.Context) error{"in observe mode": observeHere, "undone": releaseHere}
	for says, command := range commands {
		h.tool(platform.PAM.Tool, "exit 1")
		h.want(command(t.Context()), platform.PAM.Tool)
		h.tool(platform.PAM.Tool, "")
		h.setEnforcing(true)
		h.want(command(t.Context()), "")
		h.wantEnforcing(false)
		if printed := h.output(); strings.Count(printed, says) != 1 || strings.Contains(printed, "pim-hostd doctor") {
			t.Errorf("got %q, want %q once", printed, says)
		}
	}
}
