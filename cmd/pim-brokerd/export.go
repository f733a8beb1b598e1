package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"filippo.io/age"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/auditlog/backup"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/lib/agekey"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
	"pim-ssh/certs/signer"
	"pim-ssh/cluster/storage"
	"pim-ssh/cmd/internal/program"
)

// exportCommand makes a backup from the disk of a stopped broker, for the case that all other brokers are lost.
func exportCommand(flags *flag.FlagSet) program.Action {
	config := configFlag(flags)
	var to []string
	flags.Func("to", "encrypt to this age public `KEY` (age1…); can be repeated", func(key string) error {
		to = append(to, key)
		return nil
	})
	return func(_ context.Context, files []string) error {
		if len(to) == 0 {
			return program.Usagef("export requires --to KEY")
		}
		keys, err := agekey.Parse(to...)
		if err != nil {
			return fmt.Errorf("--to: %w", err)
		}
		c, err := readConfig(*config)
		if err != nil {
			return err
		}

		signed, found, err := export(c, files[0], keys)
		if err != nil {
			return err
		}

		if found.RaftError != nil {
			fmt.Fprintf(os.Stderr,
				"pim-brokerd: cannot read raft.db, so any events that were stored only there are missing from the backup: %v\n", found.RaftError)
		}
		if found.FromRaftLog > 0 {
			fmt.Fprintf(os.Stderr,
				"pim-brokerd: the last %d events were only in raft.db; they are included in the backup, because the "+
					"leader may have acknowledged them\n",
				found.FromRaftLog)
		}
		if found.ArchiveSnapshot != nil {
			fmt.Fprintln(os.Stderr, "pim-brokerd:", backup.OnlyArchived(found.ArchiveSnapshot.Size()))
		}
		fmt.Fprintf(stdout,
			"%s: %d events, root %s; next, as an operator: pim-ssh cluster restore %s --identity KEYFILE --why TEXT --out restore\n",
			files[0], signed.Size, signed.Root, filepath.Base(files[0]))
		return nil
	}
}

// export writes the audit log from this broker's disk to a new backup file. It first verifies the events as an auditor
// would, and signs a checkpoint for them with this broker's log key.
func export(c config, path string, keys []age.Recipient) (logtree.Signed, *storage.Salvaged, error) {
	found, err := storage.Salvage(c.Dir)
	if err != nil {
		return logtree.Signed{}, nil, fmt.Errorf("%w; if the broker is running, stop it first: systemctl stop pim-brokerd", err)
	}
	defer found.Close()

	log, err := signer.Open(c.Log)
	if err != nil {
		return logtree.Signed{}, nil, err
	}
	signed, err := signAuditLog(c, found, log)
	if err != nil {
		return logtree.Signed{}, nil, err
	}

	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return logtree.Signed{}, nil, err
	}
	head := backup.Head{Signed: signed.Text, From: found.ArchiveSnapshot}
	err = backup.Write(out, backup.BackupKind, head, keys, func(sealed *backup.Writer) error {
		for leaf, err := range found.Events() {
			if err == nil {
				err = sealed.Add(leaf)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err = errors.Join(err, out.Sync(), out.Close()); err != nil {
		return logtree.Signed{}, nil, errors.Join(err, os.Remove(path))
	}
	return signed, found, nil
}

// signAuditLog verifies the salvaged events and signs a checkpoint for them with this broker's log key. It fails if they
// contradict a checkpoint that the broker signed earlier.
func signAuditLog(c config, found *storage.Salvaged, log ssh.Signer) (logtree.Signed, error) {
	tree := tiles.TreeAfter(found.ArchiveSnapshot.Edge(), nil)
	for leaf, err := range found.Events() {
		if err != nil {
			return logtree.Signed{}, err
		}
		tree.Add(leaf)
	}

	chain := found.State.Chain()
	head, _ := tree.Head(tree.Size())
	text, err := logtree.Sign(logtree.Checkpoint{Deployment: chain.Deployment(), LogHead: head,
		State: found.State.Digest()}, log)
	if err != nil {
		return logtree.Signed{}, err
	}

	before, err := signedBefore(c.Dir, chain)
	if err != nil {
		return logtree.Signed{}, err
	}
	whole, err := backup.Verify(verifylog.Leaves{All: found.Events(), Checkpoint: text, Before: before,
		Pinned: chain, Now: endOfTime, From: found.ArchiveSnapshot})
	if err != nil {
		return logtree.Signed{}, fmt.Errorf("the events on this disk failed verification, so they cannot be restored: %w", err)
	}
	for _, signed := range before {
		if signed.Size > whole.Signed.Size {
			return logtree.Signed{},
				fmt.Errorf("events are missing: this broker has signed %d events, but its disk contains only %d",
					signed.Size, whole.Signed.Size)
		}
	}
	return whole.Signed, nil
}

// endOfTime is later than any event's timestamp. It is used as the current time, so that an audit log also verifies if
// the brokers' clocks ran ahead.
const endOfTime = statement.Time(1) << 40

// signedBefore reads the newest checkpoint that this broker published, if it ever did.
func signedBefore(dir string, chain policy.Chain) ([]verifylog.Seen, error) {
	text, err := os.ReadFile(filepath.Join(dir, auditLogDir, logtree.PathCheckpoint))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	signed, err := verifylog.OpenCheckpoint(chain, text)
	if err != nil {
		fmt.Fprintf(os.Stderr, "pim-brokerd: the last checkpoint is damaged, so the backup was not compared with it: %v\n", err)
		return nil, nil
	}
	return []verifylog.Seen{{Signed: signed}}, nil
}
