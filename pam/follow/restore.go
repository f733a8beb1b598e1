package follow

import (
	"context"
	"errors"
	"fmt"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/link"
)

// Brokers that were restored from a backup lack everything that happened after it. They may use keys that this host
// does not know, or may not know this host. The host resends what it still has from the lost period: policy revisions,
// and its reports of break-glass and console sessions.

// regainContact tries to recover from errors that reconnecting alone cannot fix. It returns the error to report, which
// is why unless it finds a fork behind it.
func (f *Follower) regainContact(ctx context.Context, why error) error {
	if isRefusedEnrolment(why) {
		f.allowNewToken()
	}
	if !link.IsWrongBroker(why) && !link.IsUnknownHost(why) {
		return why
	}

	chain := f.ledger.Chain()
	client, err := f.config.Uplink.Open(ctx, f.route(chain), f.ledger.Enrolment().Identity)
	if err != nil {
		return why // followOnce will get the same error
	}
	defer client.Close()

	if link.IsUnknownHost(why) {
		f.enrolAgain(ctx, client)
		return why
	}
	client.UnverifiedPolicies(ctx, chain.Ref().Revision, f.receiver.TakeStewardsPolicies)

	// Anybody could have answered, so a fork is only reported. Unlike one that a known broker shows, it does not stop
	// this host, which recovers by itself if the brokers return to its branch.
	client.UnverifiedPolicies(ctx, chain.BeforeRecent(), func(proofs []statement.Proof) {
		if fork := chain.FindFork(proofs); fork != nil {
			why = fmt.Errorf("this host gets no grants, because the brokers have another revision %d: %w", fork.Revision, fork)
		}
	})
	return why
}

// strandedHint says how to reconnect a host whose branch of the policy does not list the brokers' keys.
const strandedHint = `restore the brokers again with this host's branch: see "The policy has forked" in the runbooks`

// brokersMayLackPolicy reports whether a restore may have lost a revision that this host has.
func (f *Follower) brokersMayLackPolicy() bool {
	known := f.ledger.Snapshot()
	return !known.Epoch.IsZero() && known.Chain.Ref().Revision > known.Epoch.Policy.Revision
}

// reportLostBreakglass is called after the brokers were restored from a backup. It resends the reports of break-glass
// and console sessions that the backup may lack. If such a session had been reviewed, the review is lost too, so the
// session shows as unreviewed again.
//
// In "known", pass the number (epoch) of the last restore that this host knew of before this one. The saved copies of
// the reports are deleted only after the reports are queued on disk again.
func (f *Follower) reportLostBreakglass(restore statement.Restore, known uint64) {
	all, err := f.agentDir.ListSubmitted()
	var lost []storage.LogPosition
	ends := f.queuedEnds()
	for _, at := range all {
		if !mayBeLost(at, restore, known) {
			continue
		}
		report, unread := f.agentDir.ReadSubmitted(at)
		err = errors.Join(err, unread)
		lost = append(lost, at)
		if unread == nil {
			f.config.Reports.Put(report)
		}
		// The session's end is ahead of its start in the queue now, and would be ignored.
		if end, isQueued := ends[report.Session]; isQueued && report.What == statement.HostEntered {
			f.config.Reports.Put(end)
		}
	}

	f.config.Reports.Flush()
	for _, at := range lost {
		f.agentDir.DropSubmitted(at)
	}
	if err != nil {
		f.log.Error("cannot resend all break-glass and console sessions that the restore lost", "error", err)
	}
}

// queuedEnds returns the unsent reports that a break-glass or console session has ended, by session.
func (f *Follower) queuedEnds() map[string]statement.Report {
	f.config.Reports.Flush()
	ends := map[string]statement.Report{}
	names, _ := f.agentDir.List(storage.ReportDir) // a report that cannot be read is not sent either
	for _, name := range names {
		var report statement.Report
		proof, err := f.agentDir.ReadProof(storage.ReportDir, name)
		if err == nil && statement.DecodeStrict(proof.Payload, &report) == nil && report.What == statement.HostLeft {
			ends[report.Session] = report
		}
	}
	return ends
}

// mayBeLost reports whether the restored audit log may lack a report. When in doubt, it returns true.
func mayBeLost(at storage.LogPosition, restore statement.Restore, known uint64) bool {
	end, said := restore.BackupEnd()
	if !said {
		end = statement.BackupEnd{Events: restore.Size, Epoch: known}
	}
	// If the report was sent after a restore that this host did not know of, an earlier enrolment of this machine must
	// have sent it. Treat such a report as lost if it predates the current restore.
	if at.Epoch > known {
		return at.Epoch < restore.Epoch
	}
	missedARestore := end.Epoch > known
	return missedARestore || end.Lacks(at.Epoch, at.Index+1)
}

// handInPolicies sends the brokers any policy revisions that this host has and they lack. The brokers need not trust
// the host for this, because the stewards signed the revisions.
//
// Until the brokers have those revisions, they accept no reports from this host. Stewards might also fork the policy by
// accident, by signing a new revision with a number that is already taken.
func (f *Follower) handInPolicies(ctx context.Context, client *link.Client) error {
	chain := f.ledger.Chain()
	held := chain.Ref().Revision
	for ; held > 0; held-- {
		shown, err := client.Policies(ctx, held-1)
		if err != nil {
			return err
		}
		if len(shown) > 0 {
			break
		}
	}

	for revision := held + 1; revision <= chain.Ref().Revision; revision++ {
		if _, err := client.Submit(ctx, chain.Proof(revision)); err != nil {
			err = fmt.Errorf("the brokers do not have policy revision %d, and refuse to accept it from this host: %w", revision, err)
			f.warnings.set(finding.New(finding.BrokersBehind, "policy", err.Error(),
				"as an operator: pim-ssh cluster rules; as a steward: pim-ssh policy propose CHAINFILE"))
			return err
		}
		f.log.Warn("submitted a policy revision that the brokers did not have", "revision", revision)
	}
	return nil
}
