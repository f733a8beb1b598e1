package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
	"pim-ssh/cmd/internal/program"
)

// quarantineDir holds broker data that was moved aside. Each move creates a new subdirectory.
const quarantineDir = "quarantine"

// joinCommand is pim-brokerd join. It creates the data that this broker needs to join an existing cluster. It then
// prints the command that an operator must run to add the broker. Running join again prints the same command.
func joinCommand(flags *flag.FlagSet) program.Action {
	dir := dirFlag(flags)
	start := startFlag(flags)
	return func(_ context.Context, files []string) error {
		if err := checkStart(*start, *dir); err != nil {
			return err
		}

		proofs, chain, err := readChainFile(files[0])
		if err != nil {
			return err
		}
		c, err := keyPlaces(*dir, configFile)
		if err != nil {
			return err
		}
		name, err := readName(*dir)
		if err != nil {
			return err
		}

		disk, err := join(c, name, proofs, chain)
		if err != nil {
			return err
		}
		next, err := startOrHint(*start)
		if err != nil {
			return err
		}
		fmt.Fprintf(stdout, "deployment %s; %s\n"+
			"then, as an operator: pim-ssh cluster add %s --disk %s\n", chain.Deployment(), next, name, disk)
		return nil
	}
}

func join(c config, name statement.BrokerName, proofs []statement.Proof, chain policy.Chain) (statement.Disk, error) {
	listed, known := chain.Current().Brokers[name]
	if !known {
		return "", fmt.Errorf("broker %s is not in this signed policy file; add the lines that pim-brokerd init "+
			"printed to the policy, and once that revision is in effect, get a new file with: pim-ssh policy chain --out chain", name)
	}
	if err := checkKeys(c, listed); err != nil {
		return "", explainKeyError(name, err)
	}

	disk, err := storage.Join(storage.Options{Name: name, Dir: c.Dir, Now: clock, Log: os.Stderr}, proofs)
	if err == nil {
		return disk, endInvitation(c.Dir)
	}
	if !errors.Is(err, storage.ErrUsed) {
		return disk, err
	}
	if disk, again := storage.Joined(c.Dir); again == nil {
		return disk, nil
	}
	return "", fmt.Errorf("%w; to set this broker's data aside and join again, first run: pim-brokerd quarantine", err)
}

// quarantineCommand is pim-brokerd quarantine. It moves this broker's data into quarantineDir, and deletes nothing.
func quarantineCommand(flags *flag.FlagSet) program.Action {
	dir := dirFlag(flags)
	return func(_ context.Context, _ []string) error {
		to, err := storage.Quarantine(*dir, filepath.Join(*dir, quarantineDir), clock())
		if errors.Is(err, storage.ErrEmpty) {
			return fmt.Errorf("%s contains no broker data, so there is nothing to move", *dir)
		}
		if errors.Is(err, storage.ErrHeld) {
			return fmt.Errorf("%w; stop the broker first: systemctl stop pim-brokerd", err)
		}
		if err != nil {
			return err
		}
		fmt.Fprintf(stdout,
			"moved the data to %s; nothing was deleted; next: pim-brokerd join CHAINFILE, pim-brokerd setup, or pim-brokerd restore FILE\n"+
				"if this was the wrong broker, run none of them, and undo it as root with: mv %[1]s/* %[2]s\n", to, *dir)
		return nil
	}
}
