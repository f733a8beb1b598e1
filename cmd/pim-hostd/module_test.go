//go:build root

package main

import (
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/doctor"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/module/pamtest"
)

func TestPAMIsLeftAloneIfOurModuleCannotBeLoaded(t *testing.T) {
	h := newTestHost(t)
	if h == nil {
		return
	}
	const dir = "/var/module"
	h.must(os.Mkdir(dir, 0o755))
	h.must(unix.Mount("tmpfs", dir, "tmpfs", 0, ""))
	module, err := pamtest.Build(dir, pamtest.Module(), nil)
	h.must(err)
	h.must(unix.Mount(module, h.module, "", unix.MS_BIND, ""))
	line := h.enrolWithNewJoinCode()
	h.write(configFile, "broker: "+h.startAcceptingBroker()+"\n")
	h.confirm()
	isFound := func(all []finding.Finding) bool {
		return slices.ContainsFunc(all, func(f finding.Finding) bool {
			return f.ID == "pam_module_unloadable" && f.Fails == finding.EveryPart
		})
	}
	if isFound(doctor.Assess(t.Context(), hostState(), doctor.Outcome{}).Findings) {
		t.Error("check cannot load an intact module")
	}
	h.want(observeHere(t.Context()), "")

	h.must(unix.Mount("", h.module, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_NOEXEC, ""))
	const says = "cannot load pam_pim.so"
	h.calls()
	_, err = h.join(line, false)
	h.want(err, says)
	h.want(enforceHere(t.Context(), false), says)
	if !isFound(doctor.Assess(t.Context(), hostState(), doctor.Outcome{}).Findings) ||
		!isFound(doctor.CheckHealth(t.Context(), hostState()).Findings) {
		t.Error("check or doctor has no finding")
	}

	// From the console, observe is still the way back in.
	h.setEnforcing(true)
	h.write("/etc/pam.d/common-account", "account required pam_unix.so\n")
	h.want(observeHere(t.Context()), says)
	h.wantEnforcing(false)
	stack, err := os.ReadFile("/etc/pam.d/common-account")
	h.must(err)
	if calls := h.calls(); strings.Contains(calls, "--enable") || strings.Contains(string(stack), "pam_pim") {
		t.Errorf("PAM calls the module:\n%s%s", calls, stack)
	}
}
