package main

import (
	"context"
	"encoding/json"
	"syscall"

	"pim-ssh/pam/doctor"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/system"
)

// These hidden flags of enforce make pim-hostd the process in which doctor or check tries enforce.
const (
	doctorTrialFlag = "trial-for-doctor"
	checkTrialFlag  = "trial-for-check"
)

// tryEnforce starts that process in a mount namespace of its own. A trial that fails is a refusal too.
func tryEnforce(ctx context.Context, trialFlag string) doctor.Outcome {
	ctx, cancel := context.WithTimeout(ctx, enforceLimit)
	defer cancel()
	runner := system.Runner{Attr: &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}}
	var outcome doctor.Outcome
	out, err := runner.Run(ctx, "/proc/self/exe", "enforce", "--"+trialFlag)
	if err == nil {
		err = json.Unmarshal(out, &outcome)
	}
	if err != nil {
		return doctor.Outcome{Outcome: enforce.Outcome{Refusals: []doctor.Finding{doctor.Untried(err)}}}
	}
	return outcome
}

// printTrial is that process.
func printTrial(ctx context.Context, try func(context.Context, doctor.HostState) (doctor.Outcome, error)) error {
	outcome, err := try(ctx, hostState())
	if err != nil {
		return err
	}
	return json.NewEncoder(stdout).Encode(outcome)
}
