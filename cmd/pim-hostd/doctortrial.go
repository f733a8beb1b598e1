package main

import (
	"context"
	"encoding/json"
	"syscall"

	"pim-ssh/pam/doctor"
	"pim-ssh/pam/system"
)

// trialArguments make pim-hostd the process in which doctor tries enforce. People do not type them.
var trialArguments = []string{"enforce", "--trial-for-doctor"}

// trialFindings starts that process in a mount namespace of its own, and returns what enforce would refuse.
func trialFindings(ctx context.Context) []doctor.Finding {
	ctx, cancel := context.WithTimeout(ctx, enforceLimit)
	defer cancel()
	runner := system.Runner{Attr: &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}}
	var found []doctor.Finding
	out, err := runner.Run(ctx, "/proc/self/exe", trialArguments...)
	if err == nil {
		err = json.Unmarshal(out, &found)
	}
	if err != nil {
		return []doctor.Finding{doctor.Untried(err)}
	}
	return found
}

// printTrial is that process.
func printTrial(ctx context.Context) error {
	p := hostState()
	if p.Unread != nil {
		return p.Unread
	}
	found, err := doctor.CheckTrial(ctx, p)
	if err != nil {
		return err
	}
	return json.NewEncoder(stdout).Encode(found)
}
