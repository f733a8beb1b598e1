package fsm

import (
	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Epoch describes a restore of the deployment from a backup. Each restore begins a new epoch, and invalidates all
// earlier requests. The zero value means that the deployment was never restored.
type Epoch struct {
	Number uint64           `json:"number"` // at least 1, and higher than that of any earlier epoch
	Begun  statement.Time   `json:"begun"`  // when the operator signed the restore
	Person statement.Person `json:"person"` // the operator who restored
	Index  uint64           `json:"index"`  // index of the EpochBegun event
	Proof  statement.Proof  `json:"proof"`  // the operator's signed restore message
}

// Epoch returns the newest epoch; the zero Epoch when nothing was ever restored.
func (s *State) Epoch() Epoch {
	if s.cluster.Epoch == nil {
		return Epoch{}
	}
	return *s.cluster.Epoch
}

// matchesProof reports whether a decoded epoch's fields agree with its signed restore message.
func (e *Epoch) matchesProof() bool {
	if e == nil {
		return true
	}
	body := bodyOf[statement.Restore](e.Proof)
	return e.Number != 0 && e.Number == body.Epoch && e.Begun == body.Created && e.Person == body.Person &&
		e.Index == body.Size
}

// beginEpoch handles an operator's signed restore message, which is the first command after a restore from a backup.
//
// The message states the length of the restored audit log, which keeps it from being reused once the log has grown. If
// the length does not match, the command is refused and nothing is logged.
//
// The state's time is reset to the operator's clock, because a wrong clock on the brokers may be the reason for the
// restore.
func (t *transition) beginEpoch(c Command) (Outcome, error) {
	o, err := statement.Open(c.Proof)
	if err != nil {
		return Outcome{}, broker.Refuse(broker.Invalid, "statement-unsound", err)
	}
	if t.rules < feature.StatementsOf040 && needsRules7(o.Body) {
		return Outcome{}, broker.Refuse(broker.Invalid, "rules-too-old", feature.StatementsOf040)
	}
	if out, err, seen := t.state.outcomeBefore(o); seen {
		return out, err
	}

	r, err := broker.CheckNewRestore(t.chain, c.Proof)
	if err != nil {
		return Outcome{}, err
	}
	switch {
	case r.Epoch <= t.state.Epoch().Number:
		return Outcome{}, broker.Refuse(broker.Conflict, "epoch-over", r.Epoch, t.state.Epoch().Number)
	case r.Size != t.state.index:
		return Outcome{}, broker.Refuse(broker.Conflict, "restore-other-size", r.Size, t.state.index)
	case c.At.Add(broker.MaxAhead) < r.Created:
		return Outcome{}, broker.Refuse(broker.Denied, "restore-future", r.Created, c.At)
	case c.At > r.NotAfter:
		return Outcome{}, broker.Refuse(broker.Expired, "restore-stale", r.NotAfter, c.At)
	}

	t.now = r.Created
	t.addEvent(&event.EpochBegun{Epoch: r.Epoch, Rules: t.rules, Person: r.Person, Proof: c.Proof})
	t.endAll(r)
	return outcomeOf(o.Hash, t.events), nil
}

// endAll ends all open requests and grants, because a backup does not show which of them were ended after it was taken.
func (t *transition) endAll(r statement.Restore) {
	for _, stem := range lists.SortedKeys(t.state.open) {
		switch open := t.state.requests[stem]; {
		case open.Grant == nil:
			t.addEvent(&event.RequestExpired{Request: open.ID})
		case open.live(t.now):
			t.addEvent(&event.GrantRevoked{Grant: open.Grant.ID, Person: r.Person,
				Why: t.reasonFor(broker.Refuse(broker.Conflict, "restored", r.Why))})
		default:
			t.addEvent(&event.GrantLapsed{Grant: open.Grant.ID})
		}
	}
}

// checkEpoch refuses a message that was signed before the latest restore from a backup. The message was meant for the
// brokers as they were before the restore, and the record of what they did with it may be lost.
func (s *State) checkEpoch(h statement.Head) error {
	if e := s.cluster.Epoch; e != nil && h.Created <= e.Begun {
		return broker.Refuse(broker.Denied, "statement-before-restore", h.Kind, h.Created, e.Begun)
	}
	return nil
}

// CheckAfterRestore refuses an SSO session or a CI job's token from before the latest restore. The user or job may have
// been blocked after the backup was taken, and the restore would have lost that block. Blocked keys need no such rule,
// because hosts remember them too. Blocked SSO subjects are known only to the brokers.
func (s *State) CheckAfterRestore(signer Signer, kind statement.Kind) error {
	switch {
	case s.Rules() < feature.RestoreEndsSSO || signer.SignIn == nil || signer.SignIn.At > s.Epoch().Begun:
		return nil
	// Allow old tokens in enrolments. A pool host that is missing from the backup has to enrol again, and uses its
	// existing token for that.
	case kind == statement.KindEnrolment:
		return nil
	case signer.Listed() && kind != statement.KindRequest && kind != statement.KindDecision:
		return nil // operators must be able to finish a restore while the provider is down
	}
	return broker.Refuse(broker.Denied, "sign-in-before-restore", signer.Person, s.Epoch().Begun)
}

// beginEpoch updates the state after a restore from a backup. The cluster starts afresh, with the brokers in the
// current policy as its original members. Brokers that operators had added to the old cluster can never rejoin with
// their old disks.
func (s *State) beginEpoch(e *event.EpochBegun) {
	body := bodyOf[statement.Restore](e.Proof)
	for _, m := range s.cluster.Members {
		s.removeDisk(RemovedDisk{Name: m.Name, Disk: m.Disk, By: e.Person, At: e.At, Index: e.Index})
	}
	founders := s.chain.Current()
	s.cluster.Removed = lists.Drop(s.cluster.Removed,
		func(r RemovedDisk) bool { return r.Disk == "" && listsBroker(founders, r.Name) })
	if len(s.cluster.Removed) == 0 {
		s.cluster.Removed = nil
	}

	for stem := range s.open {
		s.changeRequest(stem, func(r *Request) {
			if r.Grant == nil {
				r.Dossier.Ended = &broker.Ended{How: broker.EndedByRestore, At: s.now}
			}
		})
	}

	for _, held := range s.factors { // after a restore, no earlier TOTP code counts as recent
		f := *held
		f.Proved = 0
		s.putTOTP(&f)
	}

	clear(s.sudoRequests)
	s.limitUnblockTimes()
	s.announced = nil       // drop any waiting revision: the clock that timed its delay may have been wrong
	s.setProposalProof(nil) // close any proposed revision: a steward may have declined it after the backup

	s.raiseRules(e.Rules)
	s.cluster.Founding = s.chain.Ref().Revision
	s.cluster.Epoch = &Epoch{Number: e.Epoch, Begun: body.Created, Person: e.Person, Index: e.Index, Proof: e.Proof}
}
