package fsm

import (
	"cmp"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// MaxBlockedPerHour is how many users one blocker can block within an hour.
const MaxBlockedPerHour = 20

// checkBlocker restricts a blocker (such as an HR system) to blocking users, up to MaxBlockedPerHour. Messages from
// other signers always pass.
func (t *transition) checkBlocker(body statement.Body) error {
	if !t.chain.Current().Blocker(t.signer.Person) {
		return nil
	}
	if b, is := body.(statement.Block); is && !b.Lift {
		return t.checkBlockerKeys(b)
	}
	if b, is := body.(statement.SubjectBlock); is && !b.Lift {
		return t.checkBlockerSubject(blockIn(b, t.now))
	}
	return broker.Refuse(broker.Denied, "blocker-only-blocks", t.signer.Person)
}

func (t *transition) checkBlockerKeys(b statement.Block) error {
	isNew := slices.ContainsFunc(b.Keys, func(key statement.Key) bool { return t.state.CheckNotBlocked(key) == nil })
	if err := broker.CheckMayBlock(t.chain.Current(), b); err != nil || !isNew {
		return err
	}
	return t.checkBlockerLimit(Holder(b.Of))
}

func (t *transition) checkBlockerSubject(b BlockedSubject) error {
	doc := t.chain.Current()
	if _, isMachine := doc.Machines[b.Of]; isMachine || doc.Issuers[b.Issuer].Client == "" {
		return broker.Refuse(broker.Denied, "blocker-workload", b.By)
	}
	// Look up in the policy which user has this SSO subject. The name in b.Of cannot be trusted, because the signer can
	// put any name there.
	owner, _ := doc.SubjectOwner(b.Issuer, b.Subject)
	err := cmp.Or(broker.CheckBlockerTarget(doc, b.By, owner), broker.CheckBlockerTarget(doc, b.By, b.Of))
	if _, isRepeated := t.state.blockedSubjects[b.holder()]; err != nil || isRepeated {
		return err
	}
	return t.checkBlockerLimit(t.userOf(b))
}

// checkBlockerLimit refuses a block if the signer has already blocked MaxBlockedPerHour other users in the last hour.
// That number is computed from the existing blocks, so the state needs no counter.
//
// All keys and SSO subjects of one user count as a single block. Otherwise the limit could be reached halfway through
// blocking a user.
func (t *transition) checkBlockerLimit(next Holder) error {
	counts := func(by statement.Person, at statement.Time) bool {
		// A block can be dated in the future if a restore has set the time back. Do not count such blocks.
		return by == t.signer.Person && at <= t.now && t.now < at.Add(60*60)
	}

	users := map[Holder]bool{}
	for _, b := range t.state.blocked {
		if counts(b.By, b.At) {
			users[Holder(b.Of)] = true
		}
	}
	for _, b := range t.state.blockedSubjects {
		if counts(b.By, b.At) {
			users[t.userOf(b)] = true
		}
	}

	if !users[next] && len(users) >= MaxBlockedPerHour {
		return broker.Refuse(broker.Denied, "blocker-limit", t.signer.Person, MaxBlockedPerHour)
	}
	return nil
}

// userOf returns the user in the policy to whom the blocked SSO subject belongs. If the subject belongs to no listed
// user, it counts as a user of its own.
func (t *transition) userOf(b BlockedSubject) Holder {
	owner, _ := t.chain.Current().SubjectOwner(b.Issuer, b.Subject)
	return cmp.Or(Holder(owner), b.holder())
}
