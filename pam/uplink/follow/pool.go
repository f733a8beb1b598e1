package follow

import (
	"cmp"
	"context"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/uplink/link"
)

// poolHint is the cure for an enrolment in a pool that brokers refuse.
const poolHint = "pim-hostd enrol --pool --renew; or replace this machine"

func (f *Follower) isInPool() bool { return f.ledger.Enrolment().TokenBody.Pool != "" }

// enrolInPool is enrol, but asks brokers that refuse only once in enrolAgainPause: each refusal stays in their record,
// and a full pool refuses many machines.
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

// returnToPool enrols a host that brokers dropped while it was cut off. Its sessions go on: its next stream begins with
// the whole list of grants, and so ends what was revoked meanwhile.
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
