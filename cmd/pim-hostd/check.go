package main

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"pim-ssh/pam/doctor"
	"pim-ssh/pam/enforce"
	"pim-ssh/pam/finding"
)

// runCheck prints whether this machine can enforce, and what would change. It takes no lock, because that would create
// a file and check must change nothing.
func runCheck(ctx context.Context, asJSON bool) error {
	if os.Geteuid() != 0 {
		return fmt.Errorf("check must run as root, because it reads the configuration of sshd and sudo: %w", fs.ErrPermission)
	}
	if _, err := os.Stat(runDir); err != nil {
		return fmt.Errorf("check requires the package %s; installing it does not change anyone's access: %w",
			platform.Packages.Host, err)
	}

	var trial doctor.Outcome
	if !enforce.Enforcing() {
		trial = tryEnforce(ctx, checkTrialFlag)
	}
	state := hostState()
	v := doctor.Assess(ctx, state, trial)
	for _, f := range cloudAgentFindings(ctx, state.Accept) {
		if !f.Accepted {
			v.Warnings = append(v.Warnings, f)
		}
	}

	var err error
	if asJSON {
		err = printJSON(v)
	} else {
		err = printVerdict(stdout, v, enforce.Enforcing())
	}
	if err == nil && !v.CanEnforce {
		return errFindings
	}
	return err
}

// printVerdict prints the result of check. The conclusion comes last, because the lists before it may be long.
func printVerdict(w io.Writer, v doctor.Verdict, enforcing bool) error {
	var b strings.Builder
	if v.Policy == 0 && !enforcing {
		b.WriteString("this host is not enrolled, so the check assumes a policy with break-glass custodians and a " +
			"role that allows sudo as root\n")
	}

	if len(v.Changes) > 0 {
		b.WriteString("pim-hostd enforce would change:\n")
	}
	for _, c := range v.Changes {
		fmt.Fprintf(&b, "  %s: %s\n", c.Where, c.What)
	}
	for _, f := range v.Warnings {
		if f.Kind != finding.Warning { // printFinding labels those itself
			b.WriteString("warning: ")
		}
		printFinding(&b, f)
	}
	for _, f := range v.Findings {
		printFinding(&b, f)
	}

	switch {
	case !v.CanEnforce:
		b.WriteString("this machine cannot enforce grants until the problems above are fixed; nothing was changed\n")
	case enforcing:
		b.WriteString("this machine already enforces grants; to check its health, run: pim-hostd doctor\n")
	default:
		b.WriteString("this machine can enforce; nothing was changed\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}
