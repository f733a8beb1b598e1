package main

import (
	"context"
	"fmt"
	"time"

	"pim-ssh/pam/doctor"
)

const (
	inputsUnit = "pim-hostd-inputs"
	// inputsLimit is the timeout of `pim-hostd doctor --inputs`. After a timeout, the agent cannot tell whether
	// anything has changed, so it runs all checks.
	inputsLimit = 10 * time.Second
)

// printInputs is `pim-hostd doctor --inputs`, which only the agent runs.
func printInputs(ctx context.Context) error {
	hash, err := doctor.HashInputs(ctx, hostState())
	if err == nil {
		_, err = fmt.Fprintln(stdout, hash)
	}
	return err
}

// inputsInUnit runs `pim-hostd doctor --inputs`, which hashes everything that doctor's checks read. Like the checks, it
// runs in a systemd unit outside the agent's sandbox, so that it sees the same files as they do.
//
// The unit logs only failures. Routine log lines would cause needless work, because the agent runs journalctl whenever
// the journal changes.
func inputsInUnit(ctx context.Context) (string, error) {
	properties := append([]string{"--property=LogLevelMax=notice", "--setenv=GOMAXPROCS=1", "--setenv=GOGC=400"}, urgent...)
	out, err := runScanInUnit(ctx, inputsUnit, inputsLimit, properties, platform.Programs.Hostd, "doctor", "--inputs")
	return string(out), err
}
