package follow

import (
	"context"
	"errors"
	"fmt"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/link"
)

// Brokers that were restored from a backup lack everything that happened after it. They may use keys that this host
// does not know, or may not know this host. The host resends what it still has from the lost period: policy revisions,
// and its reports of break-glass and console sessions.

// regainContact tries to recover from errors that reconnecting alone cannot fix.
func (f *Follower) regainContact(ctx context.Context, why error) {
	if isRefusedEnrolment(why) {
		f.allowNewToken()
	}
	if !link.IsWrongBroker(why) && !link.IsUnknownHost(why) {
		return
	}

	chain := f.ledger.Chain()
	client, err := f.config.Uplink.Open(ctx, link.Route{Brokers: chain.Current().Brokers, Address: f.config.Broker},
		f.ledger.Enrolment().Identity)
	if err != nil {
		return // followOnce will get the same error
	}
	defer client.Close()

	if link.IsUnknownHost(why) {
		f.enrolAgain(ctx, client)
		return
	}
	client.UnverifiedPolicies(ctx, chain.Ref().Revision, f.receiver.TakeStewardsPolicies)
}

// reportLostBreakglass is called after the brokers were restored from a backup. It resends the reports of break-glass
// and console sessions that the backup may lack. Any reviews of those sessions were lost too, so they appear as
// unreviewed again.
//
// The reports are queued on disk before their old copies are removed. The last argument is the number of the previous
// restore that this host knew of (its epoch).
func (f *Follower) reportLostBreakglass(restore statement.Restore, known uint64) {
	all, err := f.agentDir.ListSubmitted()
	var lost []storage.LogPosition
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
	}

	f.config.Reports.Flush()
	for _, at := range lost {
		f.agentDir.DropSubmitted(at)
	}
	if err != nil {
		f.log.Error("cannot resend all break-glass and console sessions that the restore lost", "error", err)
	}
}

// mayBeLost reports whether the restored audit log may lack a report. When in doubt, it returns true.
func mayBeLost(at storage.LogPosition, restore statement.Restore, known uint64) bool {
	end, said := restore.BackupEnd()
	if !said {
		end = statement.BackupEnd{Events: restore.Size, Epoch: known}
	}
	// The report is from an epoch that this enrolment does not know, so an earlier enrolment of this machine sent it.
	if at.Epoch > known {
		return at.Epoch < restore.Epoch
	}
	missedARestore := end.Epoch > known
	return missedARestore || end.Lacks(at.Epoch, at.Index+1)
}

// handInPolicies submits the policy revisions that this host has and the brokers lack. The stewards' signatures
// authenticate them. Until the brokers have these revisions, they accept no report from this host, and stewards might
// sign the same revision number twice.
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
