package audit

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/audit/verifylog"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

func verifyCommand(env *cli.Env, dir *string) *cobra.Command {
	var withoutArchive bool
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "verify the whole audit log, and report the first problem",
		Long: `Reads every broker's whole audit log. Its events, Merkle tree tiles and signed checkpoint must
match each other, the other brokers' checkpoints, the checkpoints that this computer verified
before, and those that hosts report having seen. Every decision is then replayed from its signed
messages, and every grant is checked against the policy that was in effect at the time.

The first problem is reported with the event that it concerns, and the exit code is 1. If there is
an archive, it is verified first, and every altered, truncated or missing file is listed.`,
		Example: `  pim-ssh audit verify
  # Verify a copy of a broker's audit log, without contacting any broker
  pim-ssh audit verify --dir ./record`,
		Args: cli.NoArgs("pim-ssh audit verify"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return verifyRecords(cmd.Context(), env, *dir, withoutArchive)
		},
	}
	cmd.Flags().BoolVar(&withoutArchive, "without-archive", false, "verify only the events on the brokers, starting "+
		"from the archive snapshot that an operator signed")
	return cmd
}

// verdictJSON is the result for one record.
type verdictJSON struct {
	Record     string                `json:"record"` // the broker's name, or the directory
	Sound      bool                  `json:"sound"`
	Events     uint64                `json:"events"` // as the checkpoint says
	Root       statement.Hash        `json:"root"`
	SignedBy   statement.BrokerName  `json:"signed_by"`
	Statements uint64                `json:"statements"`
	Grants     uint64                `json:"grants"`
	Refused    uint64                `json:"refused"`
	ByPasskey  uint64                `json:"by_passkey,omitzero"` // of Statements
	Complaints []verifylog.Complaint `json:"told"`                // hosts that reported a wrong record
	Epoch      uint64                `json:"epoch"`               // the newest; 0: never restored
	Epochs     []verifylog.Restored  `json:"epochs"`
	Where      string                `json:"where"` // of the first thing wrong: a file of the record, or ""
	Event      *uint64               `json:"event"` // of the first thing wrong; null when it is about no one event
	Why        string                `json:"why"`

	From      uint64        `json:"from,omitzero"`    // the events before this one were not verified
	IsArchive bool          `json:"archive,omitzero"` // Record is its place
	Damaged   []damagedJSON `json:"damaged,omitempty"`
}

func (v *verdictJSON) count(found verifylog.Verified) {
	v.Statements, v.Grants, v.Refused, v.Complaints = found.Statements, found.Grants, found.Refused, found.Complaints
	v.Epoch, v.Epochs, v.ByPasskey = found.Epoch, found.Epochs, found.ByPasskey
}

func (v *verdictJSON) blame(err error) {
	v.Why = err.Error()
	var wrong *tiles.Fault
	if errors.As(err, &wrong) {
		v.Where, v.Why = wrong.Where, wrong.Why
		if wrong.Index != tiles.NoIndex {
			v.Event = &wrong.Index
		}
	}
}

func verifyRecords(ctx context.Context, env *cli.Env, dir string, withoutArchive bool) error {
	c, all, err := openRecords(ctx, env, dir)
	if err != nil {
		return err
	}
	saved, err := SavedCheckpoints(c)
	if err != nil {
		return err
	}
	if dir == "" {
		awaitPublished(ctx, c, all, saved)
	}
	var problems []error
	v := verifier{Connection: c, all: all, saved: saved}
	if archivePlace(c) != "" && !withoutArchive {
		v.archived, problems = verifyArchive(ctx, c, all, dir != "")
	}
	for _, r := range all {
		verdict, err := v.verify(ctx, r)
		if err == nil {
			err = SaveCheckpoint(env, r.Signed, verdict.Epoch, saved)
		}
		if err != nil {
			problems = append(problems, err)
		}
		if err := printVerdict(env, verdict); err != nil {
			return err
		}
	}
	return errors.Join(problems...)
}

// awaitPublished gives a moment to brokers whose record is shorter than one that was found sound at another broker:
// each publishes by itself.
func awaitPublished(ctx context.Context, c *cli.Connection, all []Record, saved []verifylog.Seen) {
	ctx, cancel := context.WithTimeout(ctx, publishTimeout)
	defer cancel()
	newest := newestSize(saved)
	for i := range all {
		for all[i].Err == nil && all[i].Signed.Size < newest && pause(ctx) {
			again := all[i]
			if err := again.readCheckpoint(c.Chain(), again.Signed.Broker); err == nil {
				all[i] = again
			}
		}
	}
}

// newestSize is the size of the largest record that was found sound in the newest epoch.
func newestSize(saved []verifylog.Seen) uint64 {
	var newest verifylog.Seen
	for _, seen := range saved {
		if seen.Epoch > newest.Epoch || seen.Epoch == newest.Epoch && seen.Size > newest.Size {
			newest = seen
		}
	}
	return newest.Size
}

// verifier verifies one record after another.
type verifier struct {
	*cli.Connection
	all      []Record
	saved    []verifylog.Seen
	archived soundPeriods

	last     verifylog.Verified // the result for the record before
	lastFrom statement.Hash     // of the carryover behind which that began
}

// verify finds the first thing wrong with one record.
func (x *verifier) verify(ctx context.Context, r Record) (verdictJSON, error) {
	v := verdictJSON{Record: r.Name, Events: r.Signed.Size, Root: r.Signed.Root, SignedBy: r.Signed.Broker}
	err := r.Err
	if err == nil {
		err = x.replay(ctx, r, &v)
	}
	if v.Sound = err == nil; v.Sound {
		return v, nil
	}
	v.blame(err)
	return v, cli.Invalid("save a copy of this audit log, and send it to the stewards with this message", "the audit log of %s: %v", r.Name,
		err)
}

func (x *verifier) replay(ctx context.Context, r Record, v *verdictJSON) error {
	from, before, err := x.archived.before(ctx, r)
	if err != nil {
		return err
	}
	if hash := statement.HashOf(from.Bytes()); hash != x.lastFrom {
		x.last, x.lastFrom = verifylog.Verified{}, hash
	}
	progress := x.Term.Progress("verifying the audit log of "+r.Name, r.Signed.Size-from.Size())
	defer progress.Done()
	x.last, err = verifylog.Verify(verifylog.Record{Source: withProgress(r.Source, progress), Signed: r.Signed,
		Others: CheckpointsBeside(x.all, r), Before: x.saved, Pinned: x.Chain(), Now: x.Clock(), From: from, Earlier: x.last}, nil)
	v.From = from.Size() - before.Events
	v.count(addVerified(before, x.last))
	return err
}

// The verdicts on an audit log or an archive.
var (
	verifiedWord = term.Cell{Text: "verified", Tone: term.Good}
	failedWord   = term.Cell{Text: "FAILED", Tone: term.Danger}
)

func printVerdict(env *cli.Env, v verdictJSON) error {
	for _, complaint := range v.Complaints {
		env.Term.Warn("host %s reported (event %d) that it rejected a broker's audit log: %s", complaint.Host,
			complaint.Index, complaint.Why)
	}
	for _, restored := range v.Epochs {
		warnOfRestore(env, restored)
	}
	if env.JSON() {
		return env.Term.JSON(v)
	}
	if v.Sound {
		part := ""
		if v.From > 0 {
			part = fmt.Sprintf(" from event %d onwards (earlier events were not checked)", v.From)
		}
		env.Term.Result("%s: %s%s: %d events, root %s, signed by %s", v.Record, verifiedWord, part, v.Events, v.Root, v.SignedBy)
		messages := cli.Count(int(v.Statements), "signed message") + " verified"
		if v.ByPasskey > 0 {
			messages += fmt.Sprintf(", %d by passkey", v.ByPasskey)
		}
		if v.Refused == 0 {
			messages += ", none refused by the brokers"
		}
		env.Term.Info("  %s; %s recomputed", messages, cli.Count(int(v.Grants), "grant"))
		if v.Refused > 0 {
			env.Term.Info("  the log also shows %s that the brokers refused; this is not a verification failure",
				cli.Count(int(v.Refused), "request"))
		}
		return nil
	}
	env.Term.Result("%s: %s", v.Record, failedWord)
	return nil
}

// warnOfRestore names the operator who restored the brokers. Nobody else can have left out what was recorded before.
func warnOfRestore(env *cli.Env, r verifylog.Restored) {
	if r.Despite == "" {
		env.Term.Warn("epoch %d begins at event %d: %s restored the brokers from a backup: %s", r.Epoch, r.Index,
			r.Person, r.Why)
		return
	}
	env.Term.Warn("epoch %d begins at event %d: %s restored the brokers from a backup: %s; events logged after that "+
		"backup are missing: %s",
		r.Epoch, r.Index, r.Person, r.Why, r.Despite)
}
