package ledger

import (
	"errors"
	"maps"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// takePolicy verifies and adopts a revision. It logs and ignores one that is not a valid successor of the current
// policy. Two signed revisions with the same number (a fork) stop all new sessions under grants on this host, until
// root resolves the fork.
func (r *Receiver) takePolicy(p statement.Proof) error {
	l := r.ledger
	var next policy.Chain
	p, err := l.Chain().Unpack(p)
	if err == nil {
		next, err = l.Chain().AdvanceOnHost(p)
	}

	var fork *policy.Fork
	switch {
	case errors.Is(err, policy.ErrKnown):
		return nil
	case errors.Is(err, policy.ErrAnnounced):
		return r.takeAnnounced(p, true)
	case errors.Is(err, policy.ErrGap) && r.announced != nil:
		return nil // The previous revision is still waiting out its delay. This one is fetched again once that has been adopted.
	case errors.As(err, &fork):
		if l.agentDir.IsConfirmed(l.Chain(), fork.Revision) {
			return nil
		}
		if !r.throttle.Recently("fork", clock.LogPause) {
			l.log.Error("GRANTING HAS STOPPED: two different signed policies have the same revision number", "error", err,
				"try", storage.ForkHint)
		}
		l.saving.Lock()
		defer l.saving.Unlock()
		l.setStop(policyBroken, err)
		return l.agentDir.PutFork(fork)
	case err != nil:
		followsRefused := errors.Is(err, policy.ErrGap) && r.skipped.policyRefusedAt != 0
		if !followsRefused { // if an earlier revision was refused, its warning already names the cause
			l.warnOfPolicy(p.Payload, err)
		}
		r.skipped.policyRefusedAt = l.clock.Boot()
		if !r.throttle.Recently("policy\x00"+err.Error(), writePause) {
			l.log.Error("policy revision refused", "error", err)
		}
		return nil
	}
	return r.followPolicy(next)
}

// TakeStewardsPolicies adopts policy revisions that did not come from an authenticated broker. It accepts only
// revisions that stewards signed and that take effect immediately. A revision that has a delay, or that custodians
// signed, must come from a broker, because brokers first announce such a revision to everyone.
func (r *Receiver) TakeStewardsPolicies(proofs []statement.Proof) {
	known := r.ledger.Chain()
	newest := known.AdvanceUnverified(proofs)
	for revision := known.Ref().Revision + 1; revision <= newest.Ref().Revision; revision++ {
		if r.followPolicy(newest.Until(revision)) != nil {
			return
		}
	}
}

// followPolicy saves a verified policy and uses it from now on. A grant that it no longer allows ends permanently, as
// it does on brokers.
func (r *Receiver) followPolicy(next policy.Chain) error {
	l := r.ledger
	l.saving.Lock()
	var err error
	if !maps.Equal(l.Chain().Current().Brokers, next.Current().Brokers) {
		// The set of brokers has changed, so forget the highest log index seen. A removed broker may have reported a
		// falsely high index, which would make all remaining brokers look out of date.
		r.reachedIndex = 0
		r.savedIndex = 0
		err = l.agentDir.PutNumber(storage.LogIndexFile, 0)
	}

	r.announced = nil
	err = errors.Join(err, l.agentDir.PutPolicy(next))
	l.agentDir.Discard(storage.AnnouncedFile)
	broken := errors.Join(l.agentDir.CheckNewest(next), l.agentDir.CheckForks(next))
	if err != nil {
		l.saving.Unlock()
		return err
	}
	lost := l.proveAgain(next, broken)
	l.saving.Unlock()

	l.revokeEach("the new policy revision does not allow it", lost)
	l.proveWaiting()
	r.forgetRefusedPolicy()
	l.log.Info("now using a new policy revision", "revision", next.Ref().Revision)
	l.policyChanged.Set()
	return nil
}

// proveAgain makes a policy current, verifies the grants again, and returns those that are no longer allowed. Logins
// and sudo wait meanwhile, so they never see the new policy together with a grant that was verified under the old
// policy.
func (l *Ledger) proveAgain(chain policy.Chain, broken error) (lost map[broker.GrantID]*heldDossier) {
	l.mu.Lock()
	defer l.mu.Unlock()
	host, outsidePool := l.enrolment.HostUnder(chain)
	l.chain = chain
	l.host.Labels = host.Labels
	l.stops[policyBroken] = errors.Join(broken, outsidePool)

	lost = map[broker.GrantID]*heldDossier{}
	for _, h := range l.dossiers {
		if h.grant.Tombstone != nil {
			continue
		}
		wasProved := h.grant.Refused == nil
		h.grant = prove(chain, h.dossier, h.grant.kept, l.host).withAccountOf(h.grant)
		if wasProved && h.grant.Refused != nil && broker.KindOf(h.grant.Refused) != broker.Unavailable {
			lost[h.grant.ID] = h
		}
	}
	return lost
}
