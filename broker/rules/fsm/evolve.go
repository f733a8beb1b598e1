package fsm

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Evolve applies one event to the state. It cannot fail, and it is the only function that changes a state. Apply the
// events from Decide in order; the same events give the same state everywhere.
func Evolve(s *State, e event.Event) { Decided{}.Evolve(s, e) }

// Evolve is like the function Evolve, but does not verify a policy revision again if Decide has just done so. The state
// must be the one that Decide was given, and e must be the next of d.Events or a copy of it.
func (d Decided) Evolve(s *State, e event.Event) {
	head := e.Head()
	before := s.now
	s.index = head.Index + 1
	s.now = max(s.now, head.At)
	if _, begins := e.(*event.EpochBegun); begins {
		s.now = head.At
	}

	s.countSpending(e, before)
	s.apply(e, d.verified)
	if p, carries := event.ProofOf(e); carries {
		s.recordOutcome(p.Hash(), e)
	}

	if s.now > s.sweepAt {
		s.sweep()
	}
	if s.now > s.usageSweepAt {
		s.sweepUsage()
	}
}

func (s *State) apply(e event.Event, verified policy.Chain) {
	switch e := e.(type) {
	case *event.PolicyAdopted:
		s.adoptPolicy(e, verified)
	case *event.PolicyAnnounced:
		s.addAnnounced(e)
	case *event.RevisionProposed:
		s.addProposal(e)
	case *event.RevisionSigned:
		s.setProposalProof(&e.Proof)
	case *event.RevisionDeclined:
		s.setProposalProof(nil)
	case *event.PolicyForked:
		s.forked = e.Revision
	case *event.ProviderKeysChanged:
		s.changeProviderKeys(e)
	case *event.HostEnrolled:
		s.enrolHost(e)
	case *event.HostRenewed:
		s.renewHost(e)
	case *event.HostDropped:
		s.dropHost(e)
	case *event.HostReported:
		s.reportHost(e)
	case *event.HostRemoved:
		s.removeHost(e)
	case *event.RequestFiled:
		s.addRequest(e)
	case *event.DecisionFiled:
		s.changeRequest(e.Request.Stem(), func(r *Request) {
			r.approvals = append(slices.Clip(r.approvals), approvalIn(e.Proof))
			r.Dossier.Decisions = append(slices.Clip(r.Dossier.Decisions), e.Proof)
			s.updateSignInsEnd(r)
			r.ExtraApprovals = max(r.ExtraApprovals, e.Checks.ExtraApprovals())
			if s.chain.Current().Roles[r.Body.Role].Factors.Approve == policy.TOTP {
				r.ApprovedWithCode = append(slices.Clip(r.ApprovedWithCode), e.Proof.Hash())
			}
			if s.awaitsBrokerChecks(r) {
				s.updateWindowOver(r)
			}
		})
		s.recordCodeAttempt(e.Person, e.Checks.Code)
	case *event.RequestApproved:
		s.endPending(e.Request, broker.StateApproved, "")
	case *event.RequestDenied:
		s.endPending(e.Request, broker.StateDenied, "")
	case *event.RequestExpired:
		s.endPending(e.Request, broker.StateExpired, "")
		if !e.Why.IsZero() {
			s.changeRequest(e.Request.Stem(),
				func(r *Request) { r.Dossier.Ended = &broker.Ended{How: broker.EndedByRevoke, At: s.now} })
		}
	case *event.RequestWithdrawn:
		s.endPending(e.Request, broker.StateWithdrawn, e.Person)
	case *event.BrokerAdded:
		s.putMember(e)
	case *event.BrokerRemoved:
		s.removeDisk(RemovedDisk{Name: e.Broker, Disk: e.Disk, By: e.Person, At: e.At, Index: e.Index})
	case *event.RulesRaised:
		s.raiseRules(e.Rules)
	case *event.EpochBegun:
		s.beginEpoch(e)
		s.limitRetentionDelay()
	case *event.DiskFilling:
		s.noteFilling(e)
	case *event.RecordArchived:
		s.addArchived(e)
	case *event.KeysBlocked:
		s.applyBlock(e.Proof)
	case *event.KeysUnblocked:
		s.applyBlock(e.Proof)
	case *event.SubjectBlocked:
		s.applySubjectBlock(e.Proof)
	case *event.SubjectUnblocked:
		s.applySubjectBlock(e.Proof)
	case *event.StatementRefused:
		s.recordRefusedCode(e)
	case *event.GrantOpened:
		s.endPending(e.Grant.Stem.Request(), broker.StateApproved, "")
		s.changeRequest(e.Grant.Stem, func(r *Request) {
			r.Waiting = e.Grant.From > s.now
			r.Grant = &e.Grant
		})
		s.addUsage(e.Grant)
		s.putReview(e.Grant)
		if first, ok := s.outcomes[e.By]; ok {
			opened := *first
			opened.Outcome.Grant = e.Grant.ID
			s.putOutcome(&opened)
		}
	case *event.GrantReturned:
		s.endGrant(e.Grant, broker.EndedByReturn, e.Person)
	case *event.GrantRevoked:
		s.endGrant(e.Grant, broker.EndedByRevoke, e.Person)
	case *event.GrantLapsed:
		s.changeRequest(e.Grant.Stem(), s.closeRequest)
	case *event.CertificateIssued:
		s.addCertificate(e)
	case *event.GrantStarted:
		s.changeRequest(e.Grant.Stem(), func(r *Request) { r.Waiting = false })
	case *event.GrantAlerted:
		s.applyAlert(e)
	case *event.GrantReviewed:
		delete(s.reviews, e.Grant)
	case *event.EntryReviewed:
		s.deleteBreakglass(e)
	case *event.RenewalAsked:
		s.renewals[personRole{e.Person, e.Role}] = broker.Renewal{
			Person: e.Person, Role: e.Role, Until: e.Until, At: e.At, Reason: bodyOf[statement.Renewal](e.Proof).Reason,
		}
	case *event.EligibilityReviewed:
		s.applyAnswer(bodyOf[statement.Attestation](e.Proof))
	case *event.FactorEnrolled:
		s.enrolTOTP(e)
	case *event.FactorReset:
		s.resetTOTP(e)
	case *event.FactorsResealed:
		s.resealFactors(e)
	}
}

// recordRefusedCode records the TOTP attempt in a refused message.
func (s *State) recordRefusedCode(e *event.StatementRefused) {
	if e.Statement == statement.KindFactor {
		s.recordCodeAttempt(e.Person, e.Checks.Old)
		return
	}
	s.recordCodeAttempt(e.Person, e.Checks.Code)
}

// putReview adds a new grant to the grants that await review, if its role is an emergency role.
func (s *State) putReview(g broker.Grant) {
	if r, filed := s.requests[g.Stem]; filed && s.chain.Current().Roles[g.Role].Emergency {
		s.reviews[g.ID] = review{broker.Review{Grant: g.ID, Person: g.Person, Role: g.Role, At: s.now,
			Reason: r.Body.Reason}, r.SignIn}
	}
}

// changeRequest replaces a request with a modified copy, so that readers who hold the old value are unaffected.
func (s *State) changeRequest(stem broker.Stem, with func(*Request)) {
	old, ok := s.requests[stem]
	if !ok {
		return
	}
	r := *old
	with(&r)
	s.putRequest(&r)
}

// putRequest stores r, which must not be modified afterwards.
func (s *State) putRequest(r *Request) {
	s.requestSums.Set(r.ID.Stem(), r)
	s.countEnded(s.requests[r.ID.Stem()], -1)
	s.countEnded(r, 1)
	s.requests[r.ID.Stem()] = r
	if r.ClosedAt != 0 {
		return
	}
	if _, counted := s.open[r.ID.Stem()]; !counted {
		s.openBy[r.Requester().Holder()]++
	}
	s.open[r.ID.Stem()] = r.dueAt()
}

// closeRequest marks that nothing more can happen to a request or its grant.
func (s *State) closeRequest(r *Request) {
	r.ClosedAt = s.now
	if _, counted := s.open[r.ID.Stem()]; counted {
		delete(s.open, r.ID.Stem())
		holder := r.Requester().Holder()
		s.openBy[holder]--
		if s.openBy[holder] == 0 {
			delete(s.openBy, holder)
		}
	}
	s.sweepAt = min(s.sweepAt, r.dropAt())
}

// endPending moves a pending request to the given state, such as approved, denied or withdrawn.
func (s *State) endPending(id broker.RequestID, state broker.RequestState, by statement.Person) {
	s.changeRequest(id.Stem(), func(r *Request) {
		s.deletePendingKey(r)
		r.State = state
		r.EndedBy = by
		r.WindowOver = 0
		if state == broker.StateWithdrawn {
			r.Dossier.Ended = &broker.Ended{How: broker.EndedByWithdraw, At: s.now}
		}
		if state != broker.StateApproved {
			s.closeRequest(r)
		}
	})
}

// deletePendingKey removes r from s.pending, the index that detects duplicate requests. If the entry already points to
// a later request with the same key, it stays.
func (s *State) deletePendingKey(r *Request) {
	if key := s.requestKeyOf(r.Body, r.Requester()); s.pending[key] == r.ID.Stem() {
		delete(s.pending, key)
	}
}

func (s *State) endGrant(id broker.GrantID, how broker.EndedHow, by statement.Person) {
	s.changeRequest(id.Stem(), func(r *Request) {
		ended := &broker.Ended{How: how, At: s.now}
		r.Dossier.Ended = ended
		r.EndedBy = by
		if r.Grant != nil {
			g := *r.Grant
			g.Ended = ended
			r.Grant = &g
			s.cutUsage(&g)
		}
		s.closeRequest(r)
	})
}

func (s *State) addCertificate(e *event.CertificateIssued) {
	s.changeRequest(e.Grant.Stem(), func(r *Request) {
		r.Issued = append(slices.Clip(r.Issued), Issued{Key: e.Key, Serial: e.Index})
		if e.Proof == nil {
			return
		}
		r.Dossier.Certificates = append(slices.Clip(r.Dossier.Certificates), *e.Proof)
		s.recomputeGrant(r)
	})
}

// recomputeGrant recomputes a live grant from its signed messages. The grant never gets longer. If it gets shorter, its
// former end time is kept (from rules version 7 on), because a disconnected host still goes by that time.
func (s *State) recomputeGrant(r *Request) {
	g, err := broker.Prove(s.chain, r.Dossier)
	if err != nil || r.Grant == nil {
		return
	}
	if g.Until < r.Grant.Until && s.Rules() >= feature.FormerGrantEnds {
		r.FormerUntil = r.lastMoment()
	}
	g.Until = min(g.Until, r.Grant.Until)
	r.Grant = &g
}

func (s *State) addRequest(e *event.RequestFiled) {
	body := bodyOf[statement.Request](e.Proof)
	signIn := s.signInOf(body.Head, e.Proof)
	coded := s.chain.Current().As(signIn).RequestFactor(body) == policy.TOTP
	r := &Request{
		ID: e.Request, Index: e.Index, FiledAt: e.At, State: broker.StatePending, Body: body,
		Dossier:        broker.Dossier{Request: e.Proof},
		ExtraApprovals: e.Checks.ExtraApprovals(), AskedWithCode: coded, SignIn: signIn.Among(nil),
	}

	s.updateSignInsEnd(r)
	s.updateScheduledEnd(r)
	s.loadRequest(r)
	if s.awaitsBrokerChecks(r) {
		s.changeRequest(e.Request.Stem(), s.updateWindowOver)
	}
	s.recordCodeAttempt(e.Person, e.Checks.Code)
}

// loadRequest stores a request, and fills in the derived fields and indexes that snapshots omit.
func (s *State) loadRequest(r *Request) {
	r.Body = bodyOf[statement.Request](r.Dossier.Request)
	r.approvals = nil
	for _, p := range r.Dossier.Decisions {
		r.approvals = append(r.approvals, approvalIn(p))
	}

	s.putRequest(r)
	for _, host := range r.Body.Hosts {
		s.byHost[host] = append(s.byHost[host], r.ID.Stem())
	}
	if len(r.Body.Labels) > 0 {
		s.byLabel = append(s.byLabel, r.ID.Stem())
	}

	if r.ClosedAt != 0 {
		s.sweepAt = min(s.sweepAt, r.dropAt())
		return
	}
	if r.State == broker.StatePending {
		s.pending[s.requestKeyOf(r.Body, r.Requester())] = r.ID.Stem()
	}
}

// adoptPolicy puts a revision into effect. If next is not the zero Chain, it already ends with that revision.
func (s *State) adoptPolicy(e *event.PolicyAdopted, next policy.Chain) {
	if next.Ref().Revision == 0 {
		var err error
		if next, err = extendChain(s.chain, e.Proof, policy.Chain.Adopt); err != nil {
			return // unreachable, because Decide has already verified the revision
		}
	}

	before := s.chain.Current()
	providers := s.providersUnder(next.Current())
	s.chain = next
	s.forked = 0
	s.announced = nil
	s.proposals = nil
	s.putProviders(providers)
	s.adopted = append(s.adopted, e.Index)
	if e.Index == 0 {
		s.cluster.Rules = e.Rules
		s.cluster.Founding = e.Founding
	}

	s.followRetention(before)
	s.removeUnlisted(before.Brokers, e)
	s.dropAnsweredRenewals()
	s.dropSettledRejections(before)
	s.resetInheritedTOTP(before)
	s.dropOldUsage()
	s.relabelHosts(before)

	for stem := range s.open {
		switch r := s.requests[stem]; {
		case r.live(s.now):
			s.changeRequest(stem, s.recomputeGrant)
		case s.awaitsBrokerChecks(r):
			s.changeRequest(stem, s.updateWindowOver)
		}
	}
}

func (s *State) enrolHost(e *event.HostEnrolled) {
	if old, enrolled := s.hosts.get(e.Host); enrolled { // the machine has a new identity
		s.deleteHost(old)
		delete(s.tokens, old.Token)
	}
	s.putHost(&EnrolledHost{Name: e.Host, Index: e.Index, At: e.At, Enrolment: e.Proof})
}

// putHost stores a host, and fills in the derived fields and indexes that snapshots omit.
func (s *State) putHost(h *EnrolledHost) {
	enrolment := bodyOf[statement.Enrolment](h.Enrolment)
	token := bodyOf[statement.HostToken](enrolment.Token)
	h.TokenLabels = token.Labels
	h.Addresses = token.Addresses
	h.HadIdentity = token.Replaces != ""
	h.Token = enrolment.Token.Hash()
	h.Identity = enrolment.Identity
	h.HostKeys = enrolment.HostKeys
	h.MachineID = enrolment.MachineID
	if h.Rekeyed != nil {
		h.HostKeys = bodyOf[statement.Report](*h.Rekeyed).HostKeys
	}
	if token.Pool != "" {
		h.TokenKey = signingKeyOf(enrolment.Token)
	}

	s.putInPool(h, token.Pool)
	h.Labels = h.labelsUnder(s.chain.Current())
	s.useTokens(h.Name, h.Token, h.FirstToken)
	s.identities[h.Identity] = h.Name
	s.hostSums.Set(h.Name, h)
	s.hosts.set(h.Name, h)
}

func (s *State) reportHost(e *event.HostReported) {
	old, ok := s.hosts.get(e.Host)
	if !ok {
		return
	}

	h := *old
	report := bodyOf[statement.Report](e.Proof)
	h.Sequence = report.Sequence
	h.Reported = e.Index
	h.Last = e.Proof.Hash()
	h.SeenAt = e.At
	if s.Rules() >= feature.HostRevisions {
		h.Revision = report.Policy.Revision
		// If the host's SSH keys changed before rules version 7, RekeyedIndex was never set, so set it now. LastRekey
		// would otherwise keep returning the index of the host's latest report, and every report would look like a key
		// change.
		h.RekeyedIndex = old.LastRekey()
	}

	last := broker.LastReport{Index: e.Index, At: min(report.At, e.At), Items: len(report.Items)}
	switch report.What {
	case statement.HostReady:
		h.Readiness = &broker.Readiness{LastReport: last, Mode: report.Mode, Version: report.Version}
	case statement.HostPrivileges:
		h.StandingPrivilege = &last
	case statement.HostKeysChanged:
		h.Rekeyed = &e.Proof
		h.HostKeys = report.HostKeys
		if s.Rules() >= feature.HostRekeyIndex {
			h.RekeyedIndex = e.Index
		}
	case statement.GrantEnded:
		s.putEndedOn(broker.GrantID(report.Grant), broker.EndedOn{Host: e.Host, At: last.At, Sessions: report.Sessions,
			Processes: report.Processes})
	case statement.CommandRequested:
		s.putSudoRequest(e, report)
	case statement.HostEntered:
		s.addBreakglass(e, report)
	case statement.HostLeft:
		s.endBreakglass(e, report)
	}

	s.hostSums.Set(h.Name, &h)
	s.hosts.set(e.Host, &h)
}

// putEndedOn notes that a grant is over on a host.
func (s *State) putEndedOn(id broker.GrantID, ended broker.EndedOn) {
	r, found := s.requests[id.Stem()]
	if !found || r.Grant == nil {
		return
	}
	hadGrant := s.Rules() >= feature.RelabelledHostEnds && couldHonour(s.chain, r, s.hosts.at(ended.Host))
	if !hadGrant && !s.GrantNames(r.Grant, ended.Host) {
		return
	}
	s.changeRequest(id.Stem(), func(r *Request) { r.EndedOn = r.EndedOn.with(ended) })
}

// recordOutcome stores the reply to a signed message, so that a retry of the message gets the same reply. Nothing is
// stored for hosts' messages and policy revisions. The state already has enough information to recognise their retries.
func (s *State) recordOutcome(hash statement.Hash, e event.Event) {
	switch e.(type) {
	case *event.HostReported, *event.HostEnrolled, *event.HostRenewed, *event.PolicyAdopted, *event.RevisionProposed, *event.RevisionSigned:
		return
	}
	first := &firstOutcome{Hash: hash, At: s.now, Outcome: outcomeOf(hash, []event.Event{e})}
	if r, ok := e.(*event.StatementRefused); ok {
		first.Refused = &storedRefusal{r.Error, r.Why, r.Hint}
	}
	s.putOutcome(first)
}

// putOutcome stores a message's outcome, which must not be modified afterwards.
func (s *State) putOutcome(first *firstOutcome) {
	s.outcomeSums.Set(first.Hash, first)
	s.outcomes[first.Hash] = first
	s.sweepAt = min(s.sweepAt, first.dropAt())
}

func (f *firstOutcome) dropAt() statement.Time { return f.At.Add(Retention) }

func (r *Request) dropAt() statement.Time { return max(r.ClosedAt, r.lastMoment()).Add(Retention) }

// sweep deletes old data from the state once its retention period is over: stored replies to messages, removed and
// dropped hosts, and closed requests. It also sets the time of the next sweep.
func (s *State) sweep() {
	s.sweepAt = broker.Never
	for hash, f := range s.outcomes {
		if s.now > f.dropAt() {
			delete(s.outcomes, hash)
			s.outcomeSums.Set(hash, nil)
			continue
		}
		s.sweepAt = min(s.sweepAt, f.dropAt())
	}

	s.dropRemovedHosts()
	s.sweepDropped()

	isKept := s.keptForExtensions()
	for _, r := range s.requests {
		if r.ClosedAt == 0 {
			continue
		}
		dropAt := r.dropAt()
		if isKept[r] {
			dropAt = dropAt.Add(extendedKept)
		}
		if s.now > dropAt {
			s.deleteRequest(r)
			continue
		}
		s.sweepAt = min(s.sweepAt, dropAt)
	}
}

// deleteRequest removes a request from the state and its indexes.
func (s *State) deleteRequest(r *Request) {
	s.countEnded(r, -1)
	delete(s.requests, r.ID.Stem())
	s.requestSums.Set(r.ID.Stem(), nil)
	if len(r.Body.Labels) > 0 {
		s.byLabel = slices.DeleteFunc(s.byLabel, func(stem broker.Stem) bool { return stem == r.ID.Stem() })
	}
	for _, host := range r.Body.Hosts {
		left := slices.DeleteFunc(s.byHost[host], func(stem broker.Stem) bool { return stem == r.ID.Stem() })
		s.byHost[host] = left
		if len(left) == 0 {
			delete(s.byHost, host)
		}
	}
}

// outcomeOf builds the reply to a signed message, given the message's hash and the events that it caused.
func outcomeOf(hash statement.Hash, events []event.Event) Outcome {
	var out Outcome
	for i, e := range events {
		if i == 0 {
			out.Index = e.Head().Index
		}
		switch e := e.(type) {
		case *event.RequestFiled:
			out.Request = e.Request
		case *event.DecisionFiled:
			out.Request = e.Request
		case *event.RequestWithdrawn:
			out.Request = e.Request
		case *event.GrantReturned:
			out.Request = e.Grant.Stem().Request()
			out.Grant = e.Grant
		case *event.GrantRevoked:
			if e.Proof != nil {
				out.Request = e.Grant.Stem().Request()
				out.Grant = e.Grant
			}
		case *event.CertificateIssued:
			if e.Proof != nil {
				out.Request = e.Grant.Stem().Request()
				out.Grant = e.Grant
			}
		case *event.GrantOpened:
			if e.By == hash && out.Request == e.Grant.Stem.Request() {
				out.Grant = e.Grant.ID
			}
		}
	}
	return out
}

// bodyOf decodes a signed message without checking its signatures, which Decide must already have done. If the message
// is not of type B, the result is the zero value.
func bodyOf[B statement.Body](p statement.Proof) B {
	if known, is := statement.Remembered(p).(B); is {
		return known
	}
	var b, none B
	if statement.DecodeStrict(p.Payload, &b) != nil {
		return none
	}
	return b
}
