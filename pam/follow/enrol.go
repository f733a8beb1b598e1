package follow

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/uplink/link"
)

// errEnrolment marks an error in submitting this host's enrolment.
var errEnrolment = errors.New("enrolment")

// isRefusedEnrolment reports whether brokers were reached, and refused this host's first enrolment.
func isRefusedEnrolment(err error) bool { return errors.Is(err, errEnrolment) && refusalIn(err) != nil }

// enrolOnce submits this host's enrolment if no broker has taken it yet.
func (f *Follower) enrolOnce(ctx context.Context, submit func(context.Context, statement.Proof) error) error {
	if _, err := f.agentDir.Read(storage.EnrolledFile); err == nil {
		return nil
	}
	if f.isInPool() {
		return f.enrolInPool(ctx, submit)
	}
	return f.enrol(ctx, submit)
}

// enrol sends this host's enrolment message to the brokers. The message contains the enrolment token, the host's public
// identity key and sshd's host keys. It is signed with both the token's secret and the identity key.
func (f *Follower) enrol(ctx context.Context, submit func(context.Context, statement.Proof) error) error {
	keys, err := f.config.HostKeys(ctx)
	if err != nil {
		return err
	}
	e := f.ledger.Enrolment()
	if f.isInPool() { // Reload the token from disk. In a pool, pim-hostd enrol --pool may have renewed it since the agent started.
		if e, err = f.agentDir.LoadEnrolment(); err != nil {
			return err
		}
	}

	head, err := f.ledger.NewHead(statement.KindEnrolment, statement.Day)
	if err != nil {
		return err
	}
	proof, err := e.Sign(head, f.config.MachineID, keys)
	if err != nil {
		return err
	}

	if err := submit(ctx, proof); err != nil {
		return err
	}

	f.log.Info("enrolled", "host", e.Host.Name)
	keys, _ = e.Chain.Current().HostKeysToReport(keys) // Sign has returned this error
	f.saveHostKeys(reportedKeys{keys, f.ledger.Snapshot().Epoch.Epoch})
	return f.agentDir.PutTime(storage.EnrolledFile, f.clock.Now())
}

// enrolAgainPause is how long to wait before retrying a refused enrolment. Frequent retries would fill the audit log,
// which records every refusal.
const enrolAgainPause = 5 * time.Minute

const unknownHostReason = "the brokers do not know this host, so it would not receive revocations"

// enrolAgain is called when the brokers no longer know this host. It repeats the enrolment with the existing token and
// identity key. If the brokers refuse that, it allows root to enrol the host with a new token.
func (f *Follower) enrolAgain(ctx context.Context, client *link.Client) {
	if f.isInPool() {
		f.returnToPool(ctx, client)
		return
	}

	f.ledger.RevokeAll(unknownHostReason)
	now := f.clock.Boot()
	name := f.ledger.Host().Name
	if now < f.enrolAgainAt {
		return
	}

	err := f.handInPolicies(ctx, client)
	if err == nil {
		err = f.enrol(ctx, f.newSubmitter(client).submit)
	}
	if err == nil {
		f.log.Warn("the brokers no longer knew this host, so it enrolled again", "host", name)
		return
	}

	next := fmt.Sprintf("as an operator: pim-ssh host add %s, after pim-ssh host remove %s if that name is listed; "+
		"then on this host: pim-hostd join CODE", name, name)
	f.warnings.set(finding.New(finding.HostUnknown, "agent",
		"the brokers do not know this host, possibly because they were restored from an older backup: "+err.Error(), next))
	if broker.KindOf(err) == broker.Unavailable {
		return
	}

	f.enrolAgainAt = now + enrolAgainPause
	f.log.Error("THE BROKERS DO NOT KNOW THIS HOST", "hint", next,
		"error", errors.Join(err, f.agentDir.PutTime(storage.UnknownHostFile, f.clock.Now())))
}

// allowNewToken lets root enrol this host with a new token, because brokers refuse the present one.
func (f *Follower) allowNewToken() {
	if f.agentDir.Has(storage.UnknownHostFile) {
		return
	}
	if err := f.agentDir.PutTime(storage.UnknownHostFile, f.clock.Now()); err != nil {
		f.log.Error("cannot save that the brokers refuse this host's enrolment; pim-hostd join will refuse a new join code", "error", err)
	}
}

// noteKnownHost is called once a broker has accepted this host. It clears all signs that the brokers did not know the
// host: the retry delay, the doctor finding and UnknownHostFile.
func (f *Follower) noteKnownHost() {
	f.enrolAgainAt = 0
	f.warnings.clear(finding.HostUnknown)
	if f.agentDir.Has(storage.UnknownHostFile) {
		f.agentDir.Discard(storage.UnknownHostFile)
	}
}
