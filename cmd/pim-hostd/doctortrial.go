package main

import (
	"context"
	"encoding/json/v2"
	"syscall"

	"pim-ssh/pam/doctor"
	"pim-ssh/pam/system"
)

// The doctor and check commands pass these hidden flags to `pim-hostd enforce` to start a trial run.
const (
	doctorTrialFlag = "trial-for-doctor"
	checkTrialFlag  = "trial-for-check"
)

// tryEnforce does a trial run of `pim-hostd enforce`, in a child process with its own mount namespace. If the trial
// cannot be completed, the error is returned in Outcome.Refusals, like any other reason not to enforce.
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
		return doctor.Outcome{Refusals: []doctor.Finding{doctor.Untried(err)}}
	}
	return outcome
}

// printTrial runs in the child process of tryEnforce, and prints the trial's outcome as JSON.
func printTrial(ctx context.Context, try func(context.Context, doctor.HostState) (doctor.Outcome, error)) error {
	outcome, err := try(ctx, hostState())
	if err != nil {
		return err
	}
	return printJSON(outcome)
}
