package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"pim-ssh/cluster/storage"
	"pim-ssh/cmd/internal/program"
)

// preflightTimeout returns how long the check of the data in dir may take before it counts as hanging. It allows a
// second for each megabyte of the snapshot, because decoding a large one takes minutes on a busy machine.
func preflightTimeout(dir string) time.Duration {
	megabytes := storage.SnapshotSize(dir) >> 20
	return time.Minute + time.Duration(megabytes)*time.Second
}

// preflightCommand checks the broker's data. "pim-brokerd run" starts it in a child process.
func preflightCommand(flags *flag.FlagSet) program.Action {
	dir := dirFlag(flags)
	return func(_ context.Context, _ []string) error {
		return storage.Preflight(*dir)
	}
}

// preflight checks the broker's data in a child process, because reading damaged data can crash or hang a process. A
// crash or a hang is returned as an error.
//
// If the child exits with an ordinary error, preflight returns false and nil. cluster.Open then repeats the check in
// this process, to get the error's details.
func preflight(ctx context.Context, dir string) (isIntact bool, err error) {
	self, err := os.Executable()
	if err != nil {
		return false, err
	}

	// Ask systemd to wait for the check, and as long again for raft to load the same snapshot. If this message is lost,
	// the unit's own limit applies.
	timeout := preflightTimeout(dir)
	_, _ = daemon.SdNotify(false, fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", 2*timeout.Microseconds()))
	return checkReader(ctx, timeout, self, "preflight", "--dir", dir)
}

// checkReader runs the child process that checks the data. It returns an error if the child crashes or times out.
func checkReader(ctx context.Context, patience time.Duration, name string, args ...string) (isIntact bool, err error) {
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	reader := exec.CommandContext(limited, name, args...)
	err = reader.Run()
	var ended *exec.ExitError
	switch {
	case ctx.Err() != nil:
		return false, ctx.Err()
	case limited.Err() != nil:
		return false, fmt.Errorf("the disk check did not finish within %s; if the machine was overloaded, start the "+
			"broker again; otherwise %w", patience, storage.ErrDamaged)
	case err == nil || (errors.As(err, &ended) && ended.ExitCode() == 1):
		return err == nil, nil
	case ended != nil:
		return false, fmt.Errorf("the disk check crashed (%s); if the machine ran out of memory, free some and start "+
			"the broker again; otherwise %w", ended, storage.ErrDamaged)
	default:
		return false, fmt.Errorf("cannot run the disk check: %w", err)
	}
}

// withAdvice adds the recovery commands to an error about damaged data.
func withAdvice(err error) error {
	if !errors.Is(err, storage.ErrDamaged) {
		return err
	}
	return fmt.Errorf("%w; if other brokers are running, run pim-brokerd quarantine, then pim-brokerd join "+
		"CHAINFILE; if this is the only broker, run pim-brokerd export FILE --to KEY or use the latest backup, then "+
		"run pim-ssh cluster restore FILE --identity KEYFILE --why TEXT", err)
}
