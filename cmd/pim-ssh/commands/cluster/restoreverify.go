package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"filippo.io/age"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/backup"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/keys"
)

// restoration is a restore that is being signed.
type restoration struct {
	*cli.Connection
	flags    restoreFlags
	backup   *backup.Backup
	auditLog verifylog.ValidLog
	// added holds the events that this restore appends to the backup's audit log. They apply the policy revisions that
	// are newer than the backup.
	added [][]byte
	saved []verifylog.Seen
	lacks uint64 // how many events the backup is known to lack
}

// read verifies the backup, and appends any newer policy revisions that this computer has.
func (r *restoration) read(ctx context.Context, keys []age.Identity) (err error) {
	if _, err := os.Stat(r.flags.backup); err != nil {
		return cli.Invalid(restoreHint, "%v", err)
	}
	if r.backup, err = backup.Find(r.flags.backup, keys...); err != nil {
		return cli.Invalid(otherBackupHint(err), "%s: %v", r.flags.backup, err)
	}
	if r.backup.Doubt != nil {
		r.Term.Warn("cannot tell whether newer parts are missing: %v", r.backup.Doubt)
	}

	if r.auditLog, err = r.backup.Verify(r.Chain(), noLimit); err != nil {
		return cli.Invalid(otherBackupHint(err), "cannot verify the backup %s: %v", r.flags.backup, err)
	}
	warnOfFaults(r.Env, r.auditLog.Verified)
	if err := r.Adopt(r.auditLog.Chain.Packed(0)); err != nil {
		return err
	}

	state := r.auditLog.State
	for revision := state.Chain().Ref().Revision + 1; revision <= r.Chain().Ref().Revision; revision++ {
		if err := r.raiseRules(ctx, state); err != nil {
			return err
		}
		if err := r.add(state, r.Chain().Proof(revision), state.Now()); err != nil {
			return r.explainRefusal(revision, err)
		}
		if err := r.adoptAnnounced(state); err != nil {
			return err
		}
	}

	if waiting, is := state.Announced(); is && len(waiting.Stewards) > 0 {
		r.Term.Warn("policy revision %d was waiting at the time of the backup, and the restore discards it; if it has taken "+
			"effect since, first get it from a steward who has it: pim-ssh login CHAINFILE --no-sso", waiting.Revision)
	}
	return nil
}

// otherBackupHint suggests what to do when a backup cannot be read or verified.
func otherBackupHint(err error) string {
	if errors.Is(err, event.ErrUnknownVersion) {
		return "upgrade pim-ssh, because this one is too old for the backup"
	}
	var bad *backup.BadPart
	if errors.As(err, &bad) && bad.Before != "" && !errors.Is(err, backup.ErrKey) {
		return "recover that part from a copy, or restore only the parts before it by naming " + bad.Before
	}
	return "use a different backup"
}

// raiseRules raises the rules version, which determines the features that brokers accept, until it supports the next
// policy revision.
//
// This is needed if an operator raised the version after the backup was taken. The backup lacks that change, so the
// operator who is restoring signs it again.
func (r *restoration) raiseRules(ctx context.Context, state *fsm.State) error {
	next, _ := r.Chain().At(state.Chain().Ref().Revision + 1)
	needed := policy.RulesFor(next.V)
	for state.Rules() < needed {
		proof, err := r.signNextRules(ctx, state)
		if err == nil {
			err = r.add(state, proof, state.Now())
		}
		if err != nil {
			return fmt.Errorf("policy revision %d requires rules version %d: %w", next.Revision, needed, err)
		}
	}
	return nil
}

// signNextRules signs a message that raises the rules version by one. The message is backdated to the time of the last
// restored event, and signed with a key that the policy listed at that time.
//
// Backdating matters because a policy revision that follows may have a waiting period, which is counted from the last
// event. If this message had the current time, every attempt to restore would restart that waiting period.
func (r *restoration) signNextRules(ctx context.Context, state *fsm.State) (statement.Proof, error) {
	head, err := r.Head(statement.KindCluster, client.FilingLife)
	if err != nil {
		return statement.Proof{}, err
	}
	head.Policy = state.Chain().Ref()
	head.Created = state.Now()
	head.NotAfter = state.Now().Add(client.FilingLife)
	payload, err := statement.Encode(statement.Cluster{Head: head, Action: statement.SetRulesVersion,
		Rules: state.Rules() + 1, Reason: "restore"})
	if err != nil {
		return statement.Proof{}, err
	}

	then := state.Chain().Current()
	touch := keys.Touches[then.OperatorSecondFactor]
	for _, usualKey := range []string{cmp.Or(r.SigningKey, r.Settings.Key), ""} {
		if signer, err := r.Keys(usualKey).Signer(ctx, "", then.People[r.Person()].Keys, touch); err == nil {
			return client.SignPayload(ctx, statement.KindCluster, payload, signer)
		}
	}
	return statement.Proof{}, cli.Denied("ssh-add that key, use a newer backup, or ask another operator",
		"raising the version needs a key that revision %d lists for you, and none was found", then.Revision)
}

// adoptAnnounced applies a pending policy revision to the restored state. It returns an error if the revision's waiting
// period has not passed yet.
//
// The waiting period normally starts when brokers announce the revision. But a revision that is newer than the backup
// may have been signed while no broker was running. Its waiting period starts at the backup's last event instead.
func (r *restoration) adoptAnnounced(state *fsm.State) error {
	announced, is := state.Announced()
	if !is {
		return nil
	}
	if len(announced.Stewards) > 0 {
		if err := r.checkStewardsDelay(state.Chain().Current(), announced); err != nil {
			return err
		}
	}

	if r.Clock() < announced.From {
		return cli.Denied("run the command again after that time", "custodians signed policy revision %d, but it does not "+
			"take effect until %s",
			announced.Revision, r.Time(announced.From))
	}
	return r.add(state, announced.Proof, announced.From)
}

// checkStewardsDelay checks a policy revision that has a waiting period (the stewards.delay setting). It returns an
// error if the period has not passed yet.
//
// It also returns an error if the revision replaces every broker. Hosts could never receive such a revision, because
// they accept a revision with a waiting period only from a broker that they already know.
func (r *restoration) checkStewardsDelay(before *policy.Document, announced fsm.Announced) error {
	next, _ := r.Chain().At(announced.Revision)
	keepsBroker := false
	for name, b := range next.Brokers {
		keepsBroker = keepsBroker || before.Brokers[name].Identity == b.Identity
	}

	switch {
	case !keepsBroker:
		return cli.Denied(r.cosignHint(), "policy revision %d replaces every broker, but hosts accept a revision that has a delay "+
			"only from a broker that they already know", announced.Revision)
	case r.Clock() < announced.From:
		return cli.Denied(r.cosignHint(), "policy revision %d does not take effect until %s", announced.Revision, r.Time(announced.From))
	case announced.Revision == r.Chain().Ref().Revision:
		r.Term.Warn("hosts that do not have policy revision %d yet accept it only %s after their last contact with a broker",
			announced.Revision, before.Stewards.Delay.TextInOneUnit())
	}
	return nil
}

// cosignHint tells the user how to skip a policy revision's waiting period (stewards.delay), by having the custodians
// sign the revision too. The steps work without any running broker.
func (r *restoration) cosignHint() string {
	chainFile, _ := r.StatePath("chain")
	return fmt.Sprintf("have the custodians sign it too, so that it does not wait: pim-ssh policy sign FILE --custodian NAME "+
		"--key KEY; then rm %s, and run pim-ssh login FILE --no-sso", chainFile)
}

// explainRefusal adapts the error for a policy revision that the state machine refuses during a restore. It replaces
// the error's hint with one that works while no broker is running.
//
// If the revision would leave no voting broker, the hint is to sign a corrected revision with the same number. That
// cannot fork the policy, because no broker or host can have accepted the faulty revision.
func (r *restoration) explainRefusal(revision uint64, err error) error {
	if broker.ReasonOf(err).Code == "policy-waits" {
		return cli.Denied(r.cosignHint(), "another policy revision %d was waiting at the time of the backup, and only a "+
			"revision without a delay can replace it", revision)
	}
	if broker.KindOf(err) != broker.Denied {
		return err
	}
	chainFile, _ := r.StatePath("chain")
	return cli.Denied(fmt.Sprintf("sign the revision again with one of these broker names, starting from the "+
		"previous revision: pim-ssh policy sign FILE --chain CHAINFILE; then rm %s, and run pim-ssh login --no-sso "+
		"with the new file", chainFile),
		"revision %d: %v", revision, err)
}

// add applies a signed message to the restored state, and appends the resulting events to the audit log.
//
// It is used to apply policy revisions that are newer than the backup. The restore needs them because the newest
// revision determines which brokers are restored.
func (r *restoration) add(state *fsm.State, proof statement.Proof, at statement.Time) error {
	command, err := fsm.CommandFor(proof, at)
	if err != nil {
		return err
	}
	decided, err := fsm.Decide(state, command.WithRulesOf(state))
	if err != nil {
		return err
	}

	for _, e := range decided.Events {
		leaf, err := event.Encode(e)
		if err != nil {
			return err
		}
		fsm.Evolve(state, e)
		r.auditLog.Tree.Add(leaf)
		r.added = append(r.added, leaf)
	}
	return nil
}

// backupEnd returns the end of the audit log as it was backed up. It does not count the events that this restore has
// appended (r.added).
func (r *restoration) backupEnd() statement.BackupEnd {
	return statement.BackupEnd{Events: r.auditLog.Signed.Size, Epoch: r.auditLog.Epoch}
}

// compare checks the backup against checkpoints, which are brokers' signatures over the audit log up to some event. It
// refuses a backup that contradicts a checkpoint that this computer or a host has seen, unless the user gave --despite.
//
// A backup that merely ends before a checkpoint is normal, and is accepted. The exception is a checkpoint given with
// --seen, whose events the backup must contain.
func (r *restoration) compare() (err error) {
	config, err := auditlog.ReaderConfig(r.Connection)
	if err == nil {
		r.saved, err = reader.SavedCheckpoints(config)
	}
	if err != nil {
		return err
	}
	demanded, err := r.demandedCheckpoints()
	if err != nil {
		return err
	}

	end := r.backupEnd()
	if err := r.auditLog.CheckHostsWithin(end); err != nil && r.flags.despite == "" {
		return broker.Refusef(broker.Conflict, "use a different backup, or give a reason with --despite TEXT", "%v", err)
	}

	var wrong []string
	for _, lost := range r.auditLog.Missing(r.saved) {
		if lost.Epoch == end.Epoch {
			r.countLacking(lost)
		}
		if !end.Lacks(lost.Epoch, lost.Size) {
			wrong = append(wrong, r.describe(lost))
		} else if lost.Epoch > end.Epoch {
			r.Term.Warn("the backup is from before epoch %d, so everything that %s signed in that epoch will be lost", lost.Epoch, lost.Broker)
		}
	}
	for _, lost := range r.auditLog.Missing(demanded) {
		r.countLacking(lost)
		wrong = append(wrong, r.describe(lost))
	}

	switch {
	case len(wrong) > 0 && r.flags.despite == "":
		return broker.Refusef(broker.Conflict,
			"use a different backup, or run pim-brokerd export on a broker whose disk survived; if neither is "+
				"possible, give a reason with --despite TEXT",
			"the backup has %d events and does not match a checkpoint: %s; restoring it would undo the missing "+
				"events, including revocations",
			end.Events, strings.Join(wrong, ", "))
	case len(wrong) > 0:
		r.Term.Warn("events that are missing from the backup will be undone: %s", strings.Join(wrong, ", "))
	case r.flags.despite != "" && r.auditLog.CheckHosts() == nil:
		r.Term.Info("this restore does not require --despite; the flag makes auditors accept a backup that " +
			"contradicts their saved checkpoints")
	}
	return nil
}

// demandedCheckpoints reads the checkpoint files given with --seen.
func (r *restoration) demandedCheckpoints() (all []verifylog.Seen, err error) {
	for _, path := range r.flags.seen {
		data, err := bounded.ReadFile(path)
		if err != nil {
			return nil, cli.Invalid(restoreHint, "%v", err)
		}
		signed, err := verifylog.OpenCheckpoint(r.Chain(), data)
		if err != nil {
			return nil, cli.Invalid("give a checkpoint file from this deployment", "%s: %v", path, err)
		}
		if !r.auditLog.Tree.Covers(signed.Size) {
			r.Term.Warn("%s cannot be compared with the backup: the %d events that it covers are all archived", path, signed.Size)
		}
		all = append(all, verifylog.Seen{Signed: signed, Epoch: r.auditLog.Epoch})
	}
	return all, nil
}

func (r *restoration) countLacking(lost verifylog.Seen) {
	if size := r.auditLog.Signed.Size; lost.Size > size {
		r.lacks = max(r.lacks, lost.Size-size)
	}
}

func (r *restoration) describe(lost verifylog.Seen) string {
	if lost.Size > r.auditLog.Signed.Size {
		return fmt.Sprintf("%s signed %d events", lost.Broker, lost.Size)
	}
	return fmt.Sprintf("%s signed %d events that differ from the backup's", lost.Broker, lost.Size)
}
