package cluster

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/backup"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/lib/agekey"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
)

const backupHint = "pim-ssh cluster backup FILE --to age1…"

func backupCommand(env *cli.Env) *cobra.Command {
	var to []string
	var out, newKey string
	var isJob bool
	cmd := &cobra.Command{
		Use:   "backup FILE|DIRECTORY --to KEY",
		Short: "write a verified, encrypted backup of the audit log",
		Long: `The audit log contains the whole state of the cluster. It is read from one broker while the brokers
keep running, and verified in the same way as by pim-ssh audit verify. You must be an operator or an
auditor.

The backup is encrypted to the public keys given with --to. Create one with --new-key or audit
keygen, and keep it off the brokers. A backup does not contain the brokers' private keys. If the
brokers have dropped archived events, it contains only their archive snapshot, so keep the archive.

If you give a directory, backups are incremental: each run adds one part with the new events. When
necessary it starts a new series of parts and lists the older files that are no longer needed. It
never deletes files.`,
		Example: `  # Create a key once, and keep backup.key somewhere safe
  pim-ssh audit keygen ~/backup.key > backup.pub

  pim-ssh cluster backup pim-ssh-2026-11-23 --to "$(cat backup.pub)"

  # Add only the new events to a directory
  pim-ssh cluster backup /backups/pim-ssh/ --to "$(cat backup.pub)"`,
		Args: func(cmd *cobra.Command, args []string) error {
			if out != "" && len(args) > 0 {
				return cli.Usage(backupHint, "give the backup's location either as an argument or with --out, not both")
			}
			if out != "" {
				return nil
			}
			return cli.OneArg("FILE", backupHint)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				out = args[0]
			}
			if newKey != "" {
				// Check that the user may make a backup before creating the key file. --new-key never overwrites a
				// file, so after a later failure the same command could not be repeated.
				if _, err := connectToBackUp(cmd.Context(), env); err != nil {
					return err
				}
				if slices.ContainsFunc(to, func(key string) bool { return !agekey.IsHybrid(key) }) {
					return cli.Usage("leave out --to, or give it a key from pim-ssh audit keygen", "%v", agekey.ErrMixed)
				}
				recipient, err := createBackupKey(env, newKey)
				if err != nil {
					return err
				}
				to = append(to, string(recipient))
			}

			if isJob {
				return runBackupJob(cmd.Context(), env, out, to)
			}
			return writeBackup(cmd.Context(), env, out, to)
		},
	}

	cmd.Flags().StringSliceVar(&to, "to", nil, "encrypt to this age public `KEY` (age1…); can be repeated")
	cmd.Flags().StringVar(&newKey, "new-key", "", "create a secret key in `FILE`, and encrypt to it")
	cmd.Flags().BoolVar(&isJob, "job", false, "run as pim-ssh-backup.service: also verify every broker, and copy to the archive")
	cmd.Flags().StringVar(&out, "out", "", "write the backup to this `FILE` or directory, instead of giving it as an argument")
	return cmd
}

// createBackupKey returns the public half of a new key. It never replaces a file, because backups may depend on it.
func createBackupKey(env *cli.Env, path string) (policy.Recipient, error) {
	recipient, err := auditlog.WriteAgeKey(path)
	if errors.Is(err, fs.ErrExist) {
		return "", cli.Usage("--to with the public key in its first line, instead of --new-key", "%s already exists", path)
	}
	if err == nil {
		env.Term.Warn("created %s: store it away from the brokers and the backups, because you cannot restore without it. "+
			"For later backups, give --to the public key in its first line", path)
	}
	return recipient, err
}

// backupJSON describes a backup that was written, as --json prints it.
type backupJSON struct {
	File     string               `json:"file"`
	Events   uint64               `json:"events"`
	Root     statement.Hash       `json:"root"`
	SignedBy statement.BrokerName `json:"signed_by"`
	Epoch    uint64               `json:"epoch"`

	Archived uint64 `json:"archived,omitzero"` // how many of the events are stored only in the archive
	// Parts is the number of files in an incremental backup. The File field names the newest of them.
	Parts    int      `json:"parts,omitzero"`
	Added    *uint64  `json:"added,omitzero"`    // events that this run added to the series
	Unneeded []string `json:"unneeded,omitzero"` // files of earlier backup series that are no longer needed
}

func writeBackup(ctx context.Context, env *cli.Env, path string, to []string) error {
	keys, err := agekey.Parse(to...)
	if err != nil || len(keys) == 0 {
		return cli.Usage(backupHint, "%v", cmp.Or(err, errors.New("backups are always encrypted, so --to KEY is required")))
	}

	write := func(r brokerAuditLog) (backupJSON, error) { return writeFile(r, path, keys) }
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		dir, err := backup.Lock(path)
		if err != nil {
			return cli.Invalid("", "cannot add to the backup in %s: %v", path, err)
		}
		defer dir.Close()
		write = series{env, dir, keys, to}.add
	} else if strings.HasSuffix(filepath.ToSlash(path), "/") {
		return cli.Usage("mkdir "+path, "%s is not a directory", path)
	} else if _, err := os.Lstat(path); err == nil {
		return cli.Usage("choose another name or remove the file; for repeated backups, give a directory", "%s already exists", path)
	}

	c, err := connectToBackUp(ctx, env)
	if err != nil {
		return err
	}
	logs, err := auditlog.Connect(ctx, c)
	if err == nil {
		err = logs.AwaitNewest(ctx)
	}
	if err != nil {
		return err
	}

	all := slices.Clone(logs.All)
	slices.SortStableFunc(all, func(a, b reader.Log) int { return cmp.Compare(b.Signed.Size, a.Signed.Size) })
	for i, r := range all {
		var written backupJSON
		auditLog := brokerAuditLog{Log: r, env: env, checks: logs.Checks(r)}
		if err = r.Err; err == nil {
			written, err = write(auditLog)
		}
		if err == nil {
			return errors.Join(logs.Save(r.Signed, written.Epoch), printBackup(env, written, path))
		}
		// If the brokers have lost events that this computer saw earlier, still back up what is left. Do this only for
		// the first broker, which has the longest audit log. Verification compares that log with all the others, so if
		// it lacks the events, no broker has them.
		//
		// Do not call logs.Save in this case. That would overwrite the checkpoint saved on this computer, which is the
		// evidence of the loss.
		if i == 0 && logtree.LacksEvents(err) {
			auditLog.wentBack = true
			if written, err = write(auditLog); err == nil {
				env.Term.Warn("this backup contradicts a checkpoint saved on this computer, so keep your earlier backups; %s",
					logtree.HintSnapshot)
				return printBackup(env, written, path)
			}
		}

		if errors.Is(err, backup.ErrOtherDeployment) {
			return cli.Invalid("use a separate directory for each deployment", "%s: %v", path, err)
		}
		if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
			return cli.Invalid("free some disk space and run the command again; earlier backups are unchanged", "nothing was backed up: %v", err)
		}
		env.Term.Warn("cannot back up the audit log from %s: %v", r.Name, err)
	}
	return cli.Invalid("pim-ssh audit verify", "nothing was backed up: the audit log could not be verified and saved from any broker")
}

// brokerAuditLog is one broker's audit log, with the data to verify it against.
type brokerAuditLog struct {
	reader.Log
	env    *cli.Env
	checks verifylog.AuditLog

	// wentBack is set once the audit log is known to have lost events. Verification then skips the comparison with
	// earlier audits and backups, which would fail.
	wentBack bool
}

// verify verifies the events that come after the state snapshot "from". It passes each event to take as it goes, before
// the overall result is known. So if verify returns an error, the caller must discard whatever take produced.
func (r brokerAuditLog) verify(from *carryover.Snapshot, take func(verifylog.Event, []byte) error) (verifylog.Verified, error) {
	var failed error
	r.checks.From = from
	r.checks.Now = noLimit
	r.checks.IgnoreHosts = true
	if r.wentBack {
		r.checks.Before = nil
	}

	progress := r.env.Term.Progress("backing up the audit log", r.Signed.Size-min(from.Size(), r.Signed.Size))
	defer progress.Done()
	found, err := verifylog.Verify(r.checks, func(e verifylog.Event) {
		progress.Add(1)
		leaf, err := event.Encode(e.Event)
		failed = cmp.Or(failed, err)
		if failed == nil {
			failed = take(e, leaf)
		}
	})

	if err == nil && found.Events > 0 {
		warnOfFaults(r.env, found)
	}
	return found, cmp.Or(err, failed)
}

// result returns the summary to print for a backup of this audit log, up to the last event that the broker signed.
func (r brokerAuditLog) result(file string, epoch, archived uint64) backupJSON {
	return backupJSON{File: file, Events: r.Signed.Size, Root: r.Signed.Root, SignedBy: r.Signed.Broker, Epoch: epoch,
		Archived: archived}
}

// writeFile verifies an audit log while writing it to a backup file. If verification fails, no file is left behind.
func writeFile(r brokerAuditLog, path string, keys []age.Recipient) (backupJSON, error) {
	from, err := r.ArchiveSnapshot()
	if err != nil {
		return backupJSON{}, err
	}
	var found verifylog.Verified
	err = writeEncrypted(path, backup.BackupKind, backup.Head{Signed: r.Signed.Text, From: from}, keys, func(out *backup.Writer) error {
		filing := backup.SnapshotSignature{Of: from}
		found, err = r.verify(from, func(_ verifylog.Event, leaf []byte) error {
			filing.See(leaf)
			return out.Add(leaf)
		})
		return cmp.Or(err, filing.Check(found.Chain))
	})
	return r.result(path, found.Epoch, from.Size()), err
}

// noLimit is passed to verification as the current time, so that no event is rejected for being in the future. An audit
// log can then be backed up and restored even if the brokers' clocks ran ahead.
const noLimit = statement.Time(1) << 40

// warnOfFaults warns if a host reports having seen an audit log that contradicts this one, or if the newest event is
// dated in the future. `pim-ssh audit verify` fails in these cases, but a backup or a restore must still be possible.
func warnOfFaults(env *cli.Env, found verifylog.Verified) {
	if err := found.CheckHosts(); err != nil {
		env.Term.Warn("%v; pim-ssh audit verify fails until a restore explains this", err)
	}
	if now := env.Clock(); found.Last > now.Add(broker.MaxAhead) {
		env.Term.Warn("the newest event in the audit log is dated %s, but the time here is %s; either a broker's "+
			"clock was ahead or yours is behind", env.Instant(found.Last), env.Instant(now))
	}
}

// writeEncrypted writes an encrypted file atomically. It overwrites any existing file, so callers must check first that
// there is none.
//
// The usual way to create a file atomically without overwriting is a hard link. That is not an option here, because the
// file systems of USB sticks do not support hard links.
func writeEncrypted(path string, kind backup.Kind, head backup.Head, keys []age.Recipient,
	fill func(*backup.Writer) error) error {
	return atomicfile.WriteStream(path, 0o600, func(file *os.File) error {
		return backup.Write(file, kind, head, keys, fill)
	})
}

func printBackup(env *cli.Env, b backupJSON, path string) error {
	if env.JSON() {
		return env.Term.JSON(b)
	}

	env.Term.Result("%s", b.File)
	env.Term.Info("verified and encrypted %d events, root %s, signed by %s", b.Events, b.Root, b.SignedBy)
	env.Term.Detail("to restore: pim-ssh cluster restore %s --identity KEYFILE --why TEXT", filepath.Base(path))
	if b.Added != nil {
		env.Term.Info("added %s; a restore requires the whole series, which now has %s", text.Count(int(*b.Added), "event"), text.Count(b.Parts, "part"))
	}
	if b.Archived > 0 {
		env.Term.Info("%s", backup.OnlyArchived(b.Archived))
	}
	if n := len(b.Unneeded); n > 0 {
		env.Term.Info("no longer needed for a restore: %s, %s", text.Count(n, "older part"),
			strings.Join(slices.Compact([]string{b.Unneeded[0], b.Unneeded[n-1]}), " to "))
		if b.Archived > 0 {
			env.Term.Info("they may contain archived events, so keep them until pim-ssh audit verify has verified the archive")
		}
	}
	return nil
}

// connectToBackUp connects, and checks that the user may read the audit log.
func connectToBackUp(ctx context.Context, env *cli.Env) (*cli.Connection, error) {
	c, err := env.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return c, c.CheckAdmin(statement.Operator, statement.Auditor)
}
