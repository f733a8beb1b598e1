package cluster

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/audit/backup"
	"pim-ssh/broker/audit/replay"
	"pim-ssh/broker/event"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/audit"
	"pim-ssh/cmd/pim-ssh/cli"
)

const backupHint = "pim-ssh cluster backup FILE --to age1…"

func backupCommand(env *cli.Env) *cobra.Command {
	var to []string
	cmd := &cobra.Command{
		Use:   "backup FILE --to KEY",
		Short: "copy the whole record, verified, into one encrypted file",
		Long: "Reads one broker's whole record while the brokers run, verifies it as pim-ssh audit verify does, and\n" +
			"writes it up to one signed checkpoint. The file is encrypted to the public keys that --to names: make\n" +
			"them with age-keygen, and keep the private keys away from the brokers. The file holds no broker's\n" +
			"private key.",
		Example: "  pim-ssh cluster backup /backups/pim-ssh-2026-11-23 --to age1…",
		Args:    cli.OneArg("FILE", backupHint),
		RunE:    func(cmd *cobra.Command, args []string) error { return writeBackup(cmd.Context(), env, args[0], to) },
	}
	cmd.Flags().StringSliceVar(&to, "to", nil,
		"a public `KEY`, age1…, whose holder can decrypt the file; repeat it for more")
	return cmd
}

// backupJSON is what a backup holds.
type backupJSON struct {
	File     string               `json:"file"`
	Events   uint64               `json:"events"`
	Root     statement.Hash       `json:"root"`
	SignedBy statement.BrokerName `json:"signed_by"`
	Epoch    uint64               `json:"epoch"`
}

func writeBackup(ctx context.Context, env *cli.Env, path string, to []string) error {
	keys, err := backup.ParseKeys(to)
	if err != nil || len(keys) == 0 {
		return cli.Usage(backupHint, "%v", cmp.Or(err, errors.New("a backup is encrypted: name a key with --to")))
	}
	if _, err := os.Lstat(path); err == nil {
		return cli.Usage("choose another name, or remove it", "%s already exists", path)
	}
	c, err := env.Connect(ctx)
	if err != nil {
		return err
	}
	if doc := c.Policy(); !doc.Operator(c.Person()) && !doc.Auditor(c.Person()) {
		return cli.Denied("ask one of: "+cli.List(doc.Operators), "%s is neither operator nor auditor", c.Person())
	}
	all, err := audit.BrokerRecords(ctx, c)
	if err == nil {
		err = audit.AwaitNewest(ctx, c, all)
	}
	if err != nil {
		return err
	}
	saved, err := audit.SavedCheckpoints(c)
	if err != nil {
		return err
	}
	slices.SortStableFunc(all, func(a, b audit.Record) int { return cmp.Compare(b.Signed.Size, a.Signed.Size) })
	var epoch uint64
	for _, r := range all {
		err = r.Err
		if err == nil {
			record := replay.Record{Source: r.Source, Signed: r.Signed, Others: audit.CheckpointsBeside(all, r),
				Before: saved, Pinned: c.Chain(),
				Now: noLimit}
			epoch, err = backupRecord(env, record, path, keys)
		}
		if err == nil {
			return errors.Join(audit.SaveCheckpoint(env, r.Signed, epoch, saved), printBackup(env, r, epoch, path))
		}
		env.Term.Warn("cannot back up the record of %s: %v", r.Name, err)
	}
	return cli.Invalid("pim-ssh audit verify", "nothing was backed up: no broker's record could be verified and saved")
}

// backupRecord verifies one broker's record and writes it at the same time. A record that is not sound leaves no file.
func backupRecord(env *cli.Env, record replay.Record, path string, keys []age.Recipient) (epoch uint64, err error) {
	err = writeEncrypted(path, backup.Record, record.Signed.Text, keys, func(out *backup.Writer) error {
		var failed error
		each := func(e replay.Event) {
			leaf, err := event.Encode(e.Event)
			if err == nil {
				err = out.Add(leaf)
			}
			failed = cmp.Or(failed, err)
		}
		found, err := replay.Verify(record, each)
		epoch = found.Epoch
		if err == nil && found.Events > 0 {
			warnOfFuture(env, found.Last)
		}
		return cmp.Or(failed, err)
	})
	return epoch, err
}

// noLimit accepts events of any time when it is passed as the present. A record whose brokers' clock ran ahead can so
// be backed up and restored.
const noLimit = statement.Time(1) << 40

// warnOfFuture warns when the newest event is stamped later than now.
func warnOfFuture(env *cli.Env, newest statement.Time) {
	if now := env.Clock(); newest > now.Add(broker.MaxAhead) {
		env.Term.Warn("the record's newest event is stamped %s, and it is %s here: a broker's clock ran ahead, or yours is behind", newest, now)
	}
}

// writeEncrypted writes an encrypted file, whole or not at all. Callers check before that there is no such file: to
// replace none for certain takes a hard link, which the file system of a USB stick does not have.
func writeEncrypted(path string, kind backup.Kind, head []byte, keys []age.Recipient,
	fill func(*backup.Writer) error) error {
	return atomicfile.WriteStream(path, 0o600, func(file io.Writer) error {
		out, err := backup.NewWriter(file, kind, head, keys...)
		if err != nil {
			return err
		}
		if err := fill(out); err != nil {
			return err
		}
		return out.Close()
	})
}

func printBackup(env *cli.Env, r audit.Record, epoch uint64, path string) error {
	if env.JSON() {
		return env.Term.JSON(backupJSON{File: path, Events: r.Signed.Size, Root: r.Signed.Root,
			SignedBy: r.Signed.Broker, Epoch: epoch})
	}
	env.Term.Result("%s", path)
	env.Term.Info("%d events, root %s, signed by %s; verified, and readable only with the key: pim-ssh cluster restore %s --identity KEYFILE --why TEXT",
		r.Signed.Size, r.Signed.Root, r.Signed.Broker, filepath.Base(path))
	return nil
}
