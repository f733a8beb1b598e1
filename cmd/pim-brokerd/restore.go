package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strconv"

	"filippo.io/age"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/backup"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
	"pim-ssh/cmd/internal/program"
)

// restoreCommand recreates this broker's data from a restore file that an operator signed. Every broker in the policy
// must be restored from the same file.
func restoreCommand(flags *flag.FlagSet) program.Action {
	dir := dirFlag(flags)
	archive := flags.String("archive", "", "copy the hash tiles of archived events from the archive in `DIR`")
	return func(_ context.Context, files []string) error {
		c, err := keyPlaces(*dir, configFile)
		if err != nil {
			return err
		}
		if _, err := os.ReadDir(filepath.Join(*archive, "tile")); *archive != "" && err != nil {
			return fmt.Errorf("--archive: %w; give the archive directory, or a copy of it", err)
		}

		body, brokers, err := restore(c, files[0], *archive)
		if errors.Is(err, storage.ErrUsed) {
			return fmt.Errorf("%w; move the old data aside first: pim-brokerd quarantine", err)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", files[0], err)
		}

		fmt.Fprintf(stdout,
			"restore %d: %d events, restored by %s: %s; next: systemctl start pim-brokerd\n", body.Epoch, body.Size,
			body.Person, body.Why)
		if brokers > 1 {
			fmt.Fprintf(stdout,
				"the policy lists %d brokers: run the same command with the same file on each; at least %d must be running\n",
				brokers, brokers/2+1)
		}
		return nil
	}
}

// restore verifies the whole restore file, and then creates this broker's data from it.
func restore(c config, path, archive string) (statement.Restore, int, error) {
	none := statement.Restore{}
	name, err := readName(c.Dir)
	if err != nil {
		return none, 0, err
	}
	id, err := readIdentity(filepath.Join(c.Dir, identityFile))
	if err != nil {
		return none, 0, err
	}

	file, err := os.Open(path)
	if err != nil {
		return none, 0, err
	}
	defer file.Close()
	disk, err := openRestoreFile(file, id.unseal)
	if err != nil {
		return none, 0, err
	}
	body, state, err := checkRestore(disk)
	if err != nil {
		return none, 0, err
	}

	listed := state.Chain().Current().Brokers
	if err := checkKeys(c, listed[name]); err != nil {
		return none, 0, fmt.Errorf("broker %s: %w", name, err)
	}
	if err := checkEpochIsNew(c.Dir, disk.Proof, body.Epoch); err != nil {
		return none, 0, err
	}

	again, err := openRestoreFile(file, id.unseal)
	if err != nil {
		return none, 0, err
	}
	disk.Events = checkedEntries(disk.From.Edge(), again.Events, body.RestoredHead())
	disk.Finish = func() error {
		if err := errors.Join(noteRestore(c.Dir, disk.Proof), moveAuditLogAside(c.Dir, body.Epoch)); err != nil {
			return err
		}
		return errors.Join(copyOldTiles(c.Dir, archive, disk.From.Edge()), atomicfile.SyncDir(c.Dir))
	}
	return body, len(listed), storage.Restore(storage.Options{Name: name, Dir: c.Dir, Now: clock, Log: os.Stderr}, disk)
}

// openRestoreFile reads the file from its beginning.
func openRestoreFile(file *os.File, key age.Identity) (storage.Restored, error) {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return storage.Restored{}, err
	}
	head, entries, err := backup.Open(file, backup.RestoreKind, key)
	if errors.Is(err, backup.ErrKey) {
		err = errors.New("this broker cannot decrypt the file, because its identity key is not in the policy that " +
			"the file was created for")
	}
	if err != nil {
		return storage.Restored{}, err
	}
	proof, err := statement.ParseProof(head.Signed)
	return storage.Restored{Proof: proof, From: head.From, Events: entries}, err
}

// checkRestore replays every event of a restore file through the state machine. It then checks that the resulting audit
// log is the one that the operator signed.
func checkRestore(file storage.Restored) (statement.Restore, *fsm.State, error) {
	none := statement.Restore{}
	log, err := verifylog.NewReplayAfter(file.From, endOfTime)
	if err != nil {
		return none, nil, err
	}

	tree := tiles.TreeAfter(file.From.Edge(), nil)
	filing := backup.SnapshotSignature{Of: file.From}
	for leaf, err := range file.Events {
		if err != nil {
			return none, nil, err
		}
		if _, err := log.Take(leaf); err != nil {
			return none, nil, fmt.Errorf("event %d: %w", tree.Size(), err)
		}
		tree.Add(leaf)
		filing.See(leaf)
	}
	if err := cmp.Or(log.Done(), filing.Check(log.State().Chain())); err != nil {
		return none, nil, err
	}

	body, err := broker.CheckNewRestore(log.State().Chain(), file.Proof)
	if err != nil {
		return none, nil, err
	}
	if head, _ := tree.Head(tree.Size()); head != body.RestoredHead() {
		return none, nil, fmt.Errorf("the file contains %d events with root %s, but %s signed %d events with root %s", head.Size,
			head.Root, body.Person, body.Size, body.Root)
	}
	return body, log.State(), nil
}

// checkedEntries passes on the events of a restore file, and detects whether the file has changed since it was
// verified. It adds each event to a Merkle tree. After the last event, it yields an error unless the tree's size and
// root hash match head.
func checkedEntries(from tiles.Edge, entries iter.Seq2[[]byte, error], head statement.LogHead) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		tree := tiles.TreeAfter(from, nil)
		for leaf, err := range entries {
			if err == nil {
				tree.Add(leaf)
			}
			if !yield(leaf, err) || err != nil {
				return
			}
		}
		if own, _ := tree.Head(tree.Size()); own != head {
			yield(nil, errors.New("the file changed while it was being read"))
		}
	}
}

// moveAuditLogAside renames the old audit log's directory. It deletes nothing, because the audit log is evidence.
func moveAuditLogAside(dir string, epoch uint64) error {
	from := filepath.Join(dir, auditLogDir)
	for n := 0; ; n++ {
		to := from + "-before-epoch-" + strconv.FormatUint(epoch, 10)
		if n > 0 {
			to += "." + strconv.Itoa(n)
		}
		if _, err := os.Lstat(to); err == nil {
			continue
		}
		if err := os.Rename(from, to); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
}
