package follow

import (
	"cmp"
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/uplink/link"
)

// poolHint says how to fix a pool enrolment that the brokers refuse.
const poolHint = "pim-hostd enrol --pool --renew; or replace this machine"

func (f *Follower) isInPool() bool { return f.ledger.Enrolment().TokenBody.Pool != "" }

// enrolInPool is like enrol, but waits enrolAgainPause after a refusal before it tries again. Each refusal stays in the
// audit log, and a full pool refuses many machines.
func (f *Follower) enrolInPool(ctx context.Context, submit func(context.Context, statement.Proof) error) error {
	if f.clock.Boot() < f.enrolAgainAt {
		return f.poolRefusal
	}
	err := f.enrol(ctx, submit)
	if refusalIn(err) != nil {
		f.enrolAgainAt = f.clock.Boot() + enrolAgainPause
		f.poolRefusal = err
	}
	return err
}

// returnToPool enrols this host again after the brokers dropped it from its pool for being unreachable. If that
// succeeds, running sessions can safely continue. The next stream starts with the full list of active grants, so the
// host then ends any grant that was revoked meanwhile.
func (f *Follower) returnToPool(ctx context.Context, client *link.Client) {
	f.position = nil
	err := f.handInPolicies(ctx, client)
	if err == nil {
		err = f.enrolInPool(ctx, f.newSubmitter(client).submit)
	}
	if err == nil || broker.KindOf(err) == broker.Unavailable {
		return
	}

	f.ledger.RevokeAll(unknownHostReason)
	f.allowNewToken()
	hint := poolHint
	if refusal := refusalIn(err); refusal != nil {
		hint = cmp.Or(refusal.Hint, hint)
	}
	f.warnings.set(finding.New(finding.HostUnknown, "agent", "this host was dropped from its pool, and cannot rejoin: "+err.Error(), hint))
}
