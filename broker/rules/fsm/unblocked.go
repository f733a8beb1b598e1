package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
)

// When an SSO user is unblocked, they must log in again. Their earlier sessions stay invalid, because they may have
// been stolen. That includes sessions that began during the block, because the identity provider keeps issuing tokens
// to a user whom pim-ssh has blocked.
//
// A session is valid if it began after the unblock, with no safety margin for clock skew. A margin would keep the user
// waiting after every mistaken block. It would also not stop a thief: one who can log in seconds before the unblock can
// do so afterwards too.

// noteUnblock records the time of an unblock, which invalidates the existing SSO sessions of the subject or workload
// identity. Only stewards can make this map grow, so it is never pruned.
func (s *State) noteUnblock(holder Holder) {
	if s.Rules() >= feature.UnblockEndsSSO {
		s.unblockedAt[holder] = s.now
	}
}

// limitUnblockTimes moves unblock times that lie in the future back to now. They can occur when a restore sets the
// clock back. Logins from before an unblock are refused, so a future time would make even new logins fail.
func (s *State) limitUnblockTimes() {
	for holder, at := range s.unblockedAt {
		s.unblockedAt[holder] = min(at, s.now)
	}
}

// checkAfterUnblock applies to an SSO user or workload identity that was blocked and then unblocked. It refuses their
// token unless they logged in after the unblock.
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

// checkSignerSubject refuses the current message if the signer's SSO subject or workload identity is blocked. If the
// signer has been unblocked, tokens from before the unblock are still refused.
//
// As an exception, a dropped pool host may rejoin with such an old token. Blocking a workload identity is not meant to
// remove the hosts that it has already enrolled.
func (t *transition) checkSignerSubject(body statement.Body) error {
	if e, is := body.(statement.Enrolment); is && t.state.returnsWithItsToken(e) {
		return t.state.checkNoSubjectBlock(t.signer)
	}
	return t.state.CheckSubjectNotBlocked(t.signer)
}
