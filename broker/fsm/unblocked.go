package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/feature"
	"pim-ssh/broker/statement"
)

// An unblock lets an SSO subject log in again, but its old sessions stay invalid, because they may have been stolen.
// The cutoff is the time of the unblock, not of the block, because the identity provider keeps issuing tokens while the
// subject is blocked.
//
// There is no margin for clock skew. A margin would keep the user out for that long after every mistaken block, and a
// thief who can authenticate seconds before the unblock can also do so afterwards.

// noteUnblock records the time of an unblock, which invalidates the existing SSO sessions of the subject or workload
// identity. Only stewards can make this map grow, so it is never pruned.
func (s *State) noteUnblock(holder Holder) {
	if s.Rules() >= feature.UnblockEndsSSO {
		s.unblockedAt[holder] = s.now
	}
}

// limitUnblockTimes caps the times of unblocks after a restore has set the clock back. An unblock dated in the future
// would refuse new logins too.
func (s *State) limitUnblockTimes() {
	for holder, at := range s.unblockedAt {
		s.unblockedAt[holder] = min(at, s.now)
	}
}

// checkAfterUnblock refuses a sign-in that is not newer than the last unblock of its subject or workload identity.
func (s *State) checkAfterUnblock(signer Signer) error {
	for _, holder := range blockableAs(signer.SignIn) {
		switch at, wasBlocked := s.unblockedAt[holder]; {
		case !wasBlocked || signer.SignIn.At > at:
		case signer.isMachine():
			return broker.Refuse(broker.Denied, "subject-token-before-unblock", signer.Person, at)
		default:
			return broker.Refuse(broker.Denied, "sign-in-before-unblock", signer.Person, at)
		}
	}
	return nil
}

// checkSignerSubject applies CheckSubjectNotBlocked to the signer of the current message. As an exception, a dropped
// pool host may rejoin after an unblock with its old token, because a block does not remove hosts from a pool.
func (t *transition) checkSignerSubject(body statement.Body) error {
	if e, is := body.(statement.Enrolment); is && t.state.returnsWithItsToken(e) {
		return t.state.checkNoSubjectBlock(t.signer)
	}
	return t.state.CheckSubjectNotBlocked(t.signer)
}
