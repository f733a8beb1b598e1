package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"syscall"

	"pim-ssh/pam/doctor"
)

// trialArguments make pim-hostd the process in which doctor tries enforce. People do not type them.
var trialArguments = []string{"enforce", "--trial-for-doctor"}

// trialFindings starts that process in a mount namespace of its own, and returns what enforce would refuse.
func trialFindings(ctx context.Context) []doctor.Finding {
	ctx, cancel := context.WithTimeout(ctx, enforceLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/proc/self/exe", trialArguments...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	var complaint strings.Builder
	cmd.Stderr = &complaint
	var found []doctor.Finding
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, &found)
	}
	if err != nil {
		return []doctor.Finding{doctor.Untried(fmt.Errorf("%w: %s", err, &complaint))}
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
