package fsm

import (
	"cmp"
	"maps"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// BlockedSubject is an SSO subject or workload identity that brokers refuse even if it has a valid ID token.
type BlockedSubject struct {
	Of      statement.Person     `json:"of"` // the blocked workload identity, or only a display name if Subject is set
	Issuer  statement.IssuerName `json:"issuer,omitzero"`
	Subject string               `json:"subject,omitzero"`
	By      statement.Person     `json:"by"`
	At      statement.Time       `json:"at"`
	Why     string               `json:"why"`
}

func (b BlockedSubject) holder() Holder {
	if b.Subject == "" {
		return workloadHolder(b.Of)
	}
	return subjectHolder(b.Issuer, b.Subject)
}

func blockIn(b statement.SubjectBlock, at statement.Time) BlockedSubject {
	return BlockedSubject{Of: b.Of, Issuer: b.Issuer, Subject: b.Subject, By: b.Person, At: at, Why: b.Why}
}

// blockableAs returns the identities to look up in order to tell whether an SSO login is blocked. They are the login's
// subject at the identity provider and, for a workload, its workload identity. The result is nil if s is nil.
func blockableAs(s *policy.SignIn) []Holder {
	switch {
	case s == nil:
		return nil
	case s.Machine:
		return []Holder{subjectHolder(s.Issuer, s.Subject), workloadHolder(s.Person)}
	default:
		return []Holder{subjectHolder(s.Issuer, s.Subject)}
	}
}

func (b BlockedSubject) covers(s *policy.SignIn) bool {
	return slices.Contains(blockableAs(s), b.holder())
}

func (b BlockedSubject) coversApproval(a broker.Approval) bool { return b.covers(a.SignIn) }

// BlockedSubjects returns the blocked SSO subjects and workload identities, oldest first.
func (s *State) BlockedSubjects() []BlockedSubject {
	return slices.SortedFunc(maps.Values(s.blockedSubjects), func(a, b BlockedSubject) int {
		return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.holder(), b.holder()))
	})
}

// CheckSubjectNotBlocked refuses the ID token of a blocked SSO subject or workload identity. After an unblock, it still
// refuses tokens issued before the unblock. A key listed in the policy still works without a token.
func (s *State) CheckSubjectNotBlocked(signer Signer) error {
	return cmp.Or(s.checkNoSubjectBlock(signer), s.checkAfterUnblock(signer))
}

func (s *State) checkNoSubjectBlock(signer Signer) error {
	for _, holder := range blockableAs(signer.SignIn) {
		if b, blocked := s.blockedSubjects[holder]; blocked {
			return broker.Refuse(broker.Denied, "subject-blocked", signer.Person, b.By)
		}
	}
	return nil
}

// blockSubject handles a message that blocks an SSO subject or workload identity. Brokers need not have seen the
// subject before.
func (t *transition) blockSubject(body statement.SubjectBlock, p statement.Proof) error {
	doc := t.chain.Current()
	b := blockIn(body, t.now)
	_, isIssuer := doc.Issuers[b.Issuer]
	_, isMachine := doc.Machines[b.Of]
	switch {
	case !doc.MayBe(statement.Operator, b.By) && !doc.Steward(b.By) && !doc.Blocker(b.By):
		return broker.Refuse(broker.Denied, "subject-block-not-operator", b.By)
	case b.Subject != "" && !isIssuer:
		return broker.Refuse(broker.Missing, "issuer-missing", b.Issuer)
	case b.Subject == "" && !isMachine:
		return broker.Refuse(broker.Missing, "machine-missing", b.Of)
	}

	t.addEvent(&event.SubjectBlocked{Person: b.By, Of: b.Of, Proof: p})
	t.endBlocked(b.By, func(r *Request) error {
		if b.covers(r.SignIn) || (r.Grant != nil && slices.ContainsFunc(t.state.approvalsOf(r), b.coversApproval)) {
			return broker.Refuse(broker.Denied, "subject-blocked", b.Of, b.By)
		}
		return nil
	})
	return nil
}

// unblockSubject handles an unblock. It does not bring back the requests and grants that the block ended.
func (t *transition) unblockSubject(body statement.SubjectBlock, p statement.Proof) error {
	doc := t.chain.Current()
	b := blockIn(body, t.now)
	if owner, _ := doc.SubjectOwner(b.Issuer, b.Subject); owner == b.By || !doc.Steward(b.By) {
		return broker.Refuse(broker.Denied, "subject-block-not-steward", b.By)
	}
	// The unblock must name the same user as the block did.
	if blocked, is := t.state.blockedSubjects[b.holder()]; !is || blocked.Of != b.Of {
		return broker.Refuse(broker.Missing, "subject-block-missing", b.Of)
	}
	t.addEvent(&event.SubjectUnblocked{Person: b.By, Of: b.Of, Proof: p})
	return nil
}

func (s *State) applySubjectBlock(p statement.Proof) {
	body := bodyOf[statement.SubjectBlock](p)
	b := blockIn(body, s.now)
	if body.Lift {
		delete(s.blockedSubjects, b.holder())
		s.blockedSubjectSums.Set(b.holder(), nil)
		s.noteUnblock(b.holder())
		return
	}

	if _, already := s.blockedSubjects[b.holder()]; !already {
		s.putBlockedSubject(b)
	}
	s.dropApprovals(func(a broker.Approval, _ statement.Proof) bool { return b.coversApproval(a) })
}

func (s *State) putBlockedSubject(b BlockedSubject) {
	s.blockedSubjects[b.holder()] = b
	s.blockedSubjectSums.Set(b.holder(), b)
}
