package main

import (
	"context"
	"fmt"
	"time"

	"pim-ssh/pam/doctor"
)

const (
	inputsUnit  = "pim-hostd-inputs"
	inputsLimit = 10 * time.Second // on a timeout, the agent runs all checks instead
)

// printInputs is `pim-hostd doctor --inputs`, which only the agent runs.
func printInputs(ctx context.Context) error {
	hash, err := doctor.HashInputs(ctx, hostState())
	if err == nil {
		_, err = fmt.Fprintln(stdout, hash)
	}
	return err
}

// inputsInUnit runs `pim-hostd doctor --inputs` in a separate systemd unit. The checks also run outside the agent's
// sandbox, so both see the same files.
//
// The unit logs only failures. The agent runs journalctl whenever the journal changes, so routine log lines would cause
// needless work.
func inputsInUnit(ctx context.Context) (string, error) {
	properties := append([]string{"--property=LogLevelMax=notice", "--setenv=GOMAXPROCS=1", "--setenv=GOGC=400"}, urgent...)
	out, err := runScanInUnit(ctx, inputsUnit, inputsLimit, properties, platform.Programs.Hostd, "doctor", "--inputs")
	return string(out), err
}
