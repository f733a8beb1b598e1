package fsm

import (
	"errors"
	"fmt"
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/protocol/hostverify"
	"pim-ssh/broker/protocol/mfa"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Decided is the result of deciding a command.
type Decided struct {
	Events  []event.Event // apply the events in order with Evolve, even if Decide returns an error
	Outcome Outcome

	verified policy.Chain // see transition.verified
}

// Outcome is the reply to a signed message: the index of its event, and the request and grant that it created or
// changed. A repeated message gets the same outcome as the first time.
type Outcome struct {
	Index   uint64           `json:"index"`
	Request broker.RequestID `json:"request,omitzero"`
	Grant   broker.GrantID   `json:"grant,omitzero"`
}

// MaxAge is the maximum age in seconds of a signed message when it is submitted. Host reports may be older.
const MaxAge statement.Seconds = 60

// Decide returns the events that a command causes, without modifying the state. The events get the command's time, or
// the state's time if that is later.
//
// The caller must apply the events even if there is an error, because refusing a recent, correctly signed message logs
// a StatementRefused event. No event is logged for a bad signature, an unknown signer, another deployment's message, an
// old message, an Unavailable error, or a signer who is over their daily budget.
//
// Refusals have the type *broker.Error. If MustStop is true for the error, the broker must stop.
func Decide(s *State, c Command) (Decided, error) { return decide(s, c, (*transition).recheckRequests) }

// Preview is a cheaper Decide for callers that only need to know whether a command would have any effect. For a policy
// revision, it skips verifying all requests and grants again, and omits the resulting events.
func Preview(s *State, c Command) (Decided, error) {
	return decide(s, c, func(*transition, statement.Hash) {})
}

func decide(s *State, c Command, recheck func(t *transition, by statement.Hash)) (Decided, error) {
	if c.V != CommandVersion {
		return Decided{}, fmt.Errorf("command version %d: %w", c.V, event.ErrUnknownVersion)
	}
	if err := s.checkRules(c); err != nil {
		return Decided{}, err
	}

	t := &transition{state: s, chain: s.chain, now: max(s.now, c.At), rules: c.Rules, checks: c.Checks,
		starts: c.Starts, recheck: recheck, isEnded: map[*Request]bool{}}
	var out Outcome
	var err error
	switch c.Kind {
	case FileRequest, FileDecision, EndAccess, IssueCertificate, EnrolHost, ReportHost, ChangeFactor, ReviewGrant,
		AskRenewal, RemoveHost, BlockKeys, BlockSubject, AcknowledgeAlerts, ReviewEligibility, SendTestMessage,
		AnnounceDrill, ArchiveRecord:
		out, err = t.decideStatement(c)
	case ChangeCluster, RaiseRules:
		out, err = t.decideCluster(c)
	case BeginEpoch:
		out, err = t.beginEpoch(c)
	case AdoptPolicy:
		out, err = t.adoptPolicy(c)
	case ActOnAlert:
		t.actOnAlert(c.Alert)
	case WarnOfDisk:
		t.warnOfDisk(c.Room)
	case DropHosts:
		t.dropSilent(c.Silent)
	case SumRefusals:
		t.sumRefusals(c.Refusals)
	case ResealFactors:
		err = t.resealFactors(c.Seeds)
	case SetProviderKeys:
		err = t.setProviderKeys(c.Keys)
	case Tick:
		out, err = t.tick(c.State)
	default:
		err = fmt.Errorf("command kind %.40q: %w", c.Kind, event.ErrUnknownVersion)
	}
	return Decided{Events: t.events, Outcome: out, verified: t.verified}, err
}

// transition decides one command: it reads the state and collects events.
type transition struct {
	state  *State
	chain  policy.Chain // the policy history, including any revision just adopted; see State.ChainFor
	signer Signer       // the user who signed the message; set once it is authenticated
	now    statement.Time
	// The rules version under which this command is decided. It is the state's version, or one higher if this command
	// raises the version.
	rules  int
	checks broker.ProposerChecks
	starts []event.StartCheck
	events []event.Event

	// The policy history that results from this command's PolicyAdopted event, if the command has verified exactly the
	// signatures in that event. Otherwise it is the zero Chain.
	verified policy.Chain

	isEnded    map[*Request]bool     // requests ended by this command, which the state does not show yet
	extensions map[string][]*Request // open requests, by the grant that they extend; see extensionsOf

	recheck func(t *transition, by statement.Hash) // checks open requests and grants against a newly adopted policy
}

// addEvent gives an event its index and time, and appends it to the command's events.
func (t *transition) addEvent(e event.Event) {
	event.Stamp(e, t.state.index+uint64(len(t.events)), t.now)
	t.events = append(t.events, e)
}

// missingRules returns the rules version that a message needs, or 0 if the version in force is enough.
func (t *transition) missingRules(o statement.Opened) int {
	body := o.Body
	request, _ := body.(statement.Request)
	attestation, _ := body.(statement.Attestation)
	acknowledgement, _ := body.(statement.Acknowledgement)
	switch {
	case t.rules < feature.NewKeyTypes && needsRules11(o):
		return feature.NewKeyTypes
	case t.rules < feature.CommandGrants && request.IsCommand():
		return feature.CommandGrants
	case t.rules < feature.SSOReviews && attestation.NamesSSOUser():
		return feature.SSOReviews
	case t.rules < feature.OwnReviews && acknowledgement.Own:
		return feature.OwnReviews
	case t.rules < feature.StatementsOf050 && needsRules8(body):
		return feature.StatementsOf050
	case t.rules < feature.StatementsOf040 && needsRules7(body):
		return feature.StatementsOf040
	case t.rules < feature.StatementsOf030 && needsRules6(body):
		return feature.StatementsOf030
	case t.rules < feature.StatementsOf020 && isTooNewForRelease010(body):
		return feature.StatementsOf020
	}
	return 0
}

// decideStatement handles a message that a user or host signed. It authenticates the message, and then accepts or
// refuses it.
func (t *transition) decideStatement(c Command) (Outcome, error) {
	o, err := statement.Open(c.Proof)
	if err != nil {
		return Outcome{}, broker.Refuse(broker.Invalid, "statement-unsound", err)
	}
	if kind, err := commandKind(o.Body); err != nil || kind != c.Kind {
		return Outcome{}, broker.Refuse(broker.Invalid, "command-mismatched", c.Kind, o.Body.Header().Kind)
	}

	if needed := t.missingRules(o); needed != 0 {
		return Outcome{}, broker.Refuse(broker.Invalid, "rules-too-old", needed)
	}

	if out, err, seen := t.state.outcomeBefore(o); seen {
		return out, err
	}
	if h, again := t.enrolledBefore(o.Body); again {
		return Outcome{Index: h.Index}, nil
	}

	if err := t.checkAuthentic(o); err != nil {
		return Outcome{}, err
	}
	if err := t.checkFresh(o.Body); err != nil {
		return Outcome{}, err
	}
	if err := t.checkDailyBudget(o.Body); err != nil {
		return Outcome{}, err
	}

	err = t.decideByKind(o, c.Proof)
	if err != nil && broker.KindOf(err) == broker.Unavailable {
		t.events = nil
		return Outcome{}, err
	}
	if err != nil {
		t.recordRefusal(o, c.Proof, err)
	}

	err = t.chargeDailyBudget(err)
	return outcomeOf(o.Hash, t.events), err
}

// checkAuthentic refuses a message that was not signed by the user or host in its header. For a user, it also sets
// t.signer, and sets t.chain to the policy as it applies to that user.
func (t *transition) checkAuthentic(o statement.Opened) error {
	h := o.Body.Header()
	if h.Deployment != t.chain.Deployment() {
		return broker.Refuse(broker.Denied, "deployment-other", h.Kind)
	}

	switch body := o.Body.(type) {
	case statement.Enrolment:
		if err := t.state.CheckNotRemoved(body.Identity); err != nil {
			return err
		}
		if EnrolsInPool(body) {
			// Treat the workload identity in the pool's token as the signer. The later check for blocked signers then
			// keeps a blocked workload from enrolling hosts.
			t.signer, _ = SignerOf(t.chain.Current(), body.Token)
		}
		return t.checkToken(body)
	case statement.Report:
		if err := t.state.CheckNotRemoved(o.Signers[0].Key); err != nil {
			return err
		}
		host, _ := t.state.Host(body.Host) // an unknown host has no identity key, so the check below fails
		return hostverify.CheckReporter(o, host.Name, host.Identity)
	default:
		signer, err := t.state.Identify(o, t.now)
		t.signer = signer
		t.chain = t.state.ChainFor(signer, t.now)
		return err
	}
}

// checkFresh refuses a message that is too old or dated in the future, so that nobody can hold one back and use it
// later.
func (t *transition) checkFresh(b statement.Body) error {
	h := b.Header()
	switch {
	case h.Created > t.now.Add(broker.MaxAhead):
		return broker.Refuse(broker.Denied, "statement-future", h.Kind, h.Created)
	case h.Kind == statement.KindReport:
		return t.checkReportOrder(b.(statement.Report))
	case t.now > h.Created.Add(MaxAge) || t.now > h.NotAfter:
		return broker.Refuse(broker.Expired, "statement-stale", h.Kind, h.Created, t.now)
	}
	return nil
}

// decideByKind passes a signed message to the handler for its kind. The message's signature and age have already been
// checked.
func (t *transition) decideByKind(o statement.Opened, p statement.Proof) error {
	if err := broker.CheckHead(t.chain, o.Body.Header()); err != nil {
		return err
	}
	if err := t.state.checkSignerNotBlocked(o); err != nil {
		return err
	}
	if err := t.checkSignerSubject(o.Body); err != nil {
		return err
	}
	if err := t.state.CheckAfterRestore(t.signer, o.Body.Header().Kind); err != nil {
		return err
	}

	if err := t.checkBackupJob(o.Body.Header().Kind); err != nil {
		return err
	}
	if err := t.checkBlocker(o.Body); err != nil {
		return err
	}
	if err := t.checkPolicyInForce(o.Body); err != nil {
		return err
	}
	if err := mfa.CheckAdmin(t.chain.Current(), o); err != nil {
		return err
	}

	switch body := o.Body.(type) {
	case statement.Request:
		return t.fileRequest(body, o, p)
	case statement.Decision:
		// A passkey cannot decline a proposed revision. Passkeys sign through the mobile approval server, and a
		// compromised server could otherwise decline the very revision that removes it.
		if !o.Signers[0].ByPasskey() && t.declineProposal(body, p) {
			return nil
		}
		return t.fileDecision(body, o, p)
	case statement.End:
		return t.endAccess(body, p)
	case statement.Certificate:
		return t.issueCertificate(body, p)
	case statement.Enrolment:
		return t.enrolHost(body, p)
	case statement.Report:
		return t.reportHost(body, p)
	case statement.Cluster:
		return t.changeCluster(body, p)
	case statement.Factor:
		return t.changeTOTP(body, p)
	case statement.Review:
		if !body.Entry.IsZero() {
			return t.reviewBreakglass(body, p)
		}
		return t.reviewGrant(body, p)
	case statement.Renewal:
		return t.requestRenewal(body, p)
	case statement.Removal:
		return t.removeHost(body, p)
	case statement.Block:
		if body.Lift {
			return t.unblockKeys(body, p)
		}
		return t.blockKeys(body, p)
	case statement.SubjectBlock:
		if body.Lift {
			return t.unblockSubject(body, p)
		}
		return t.blockSubject(body, p)
	case statement.Acknowledgement:
		return t.logNotice(&event.AlertsAcknowledged{Person: body.Person, Proof: p})
	case statement.Attestation:
		return t.reviewEligibility(body, p)
	case statement.Archive:
		return t.archiveAuditLog(body, p)
	case statement.Drill:
		return t.logNotice(&event.DrillAnnounced{Person: body.Person, Proof: p})
	case statement.NotifyTest:
		return t.logNotice(&event.NotifyTested{Person: body.Person, Proof: p})
	default:
		return broker.Refuse(broker.Invalid, "statement-not-filed", body.Header().Kind)
	}
}

// checkPolicyInForce refuses messages that could lead to access while the policy is expired or forked. See Urgency.
func (t *transition) checkPolicyInForce(b statement.Body) error {
	kind, _ := commandKind(b) // cannot fail: the message has already arrived as a command
	if urgency := t.state.urgency(kind, b); urgency == Urgent || urgency == Notice {
		return nil
	}

	if err := t.state.checkEpoch(b.Header()); err != nil {
		return err
	}
	if expires := t.chain.Current().Expires; t.now >= expires {
		return broker.Refuse(broker.Denied, "policy-expired", expires)
	}
	if t.state.forked != 0 {
		return broker.Refuse(broker.Denied, "policy-signed-twice", t.state.forked)
	}
	return nil
}

// recordRefusal replaces the events collected so far with a single StatementRefused.
func (t *transition) recordRefusal(o statement.Opened, p statement.Proof, err error) {
	h := o.Body.Header()
	event := &event.StatementRefused{Hash: o.Hash, Statement: h.Kind, Person: h.Person, Host: h.Host,
		Why: t.reasonFor(err), Hint: t.hintFor(err), Checks: t.checks, Proof: p}
	if refusal, ok := errors.AsType[*broker.Error](err); ok {
		event.Error = refusal.Kind
	}
	t.events = nil
	t.addEvent(event)
}

// tick handles the leader's periodic Tick command. It first checks that this broker's state matches the leader's. It
// then logs whatever has become due: expiries, starts of scheduled grants, or the adoption of a delayed revision.
func (t *transition) tick(leader *StateAt) (Outcome, error) {
	if leader != nil && (leader.Index > t.state.index ||
		(leader.Index == t.state.index && leader.Digest != t.state.Digest())) {
		return Outcome{}, fmt.Errorf("at index %d: %w", leader.Index, ErrDiverged)
	}
	// If a delayed revision is due, adopt it and do nothing else. The next Tick handles the expiries, under the new
	// policy.
	if t.state.announcedIsDue(t.now) {
		return t.adoptPolicy(Command{Proof: t.state.announced.Proof})
	}

	var due []broker.Stem
	for stem, at := range t.state.open {
		if t.now >= at {
			due = append(due, stem)
		}
	}
	slices.Sort(due)
	for _, stem := range due {
		t.recordDue(t.state.requests[stem])
	}

	last := broker.GrantID("")
	// Start or revoke the scheduled grants for which the leader has checked the role's allowed hours. The list must be
	// sorted by grant ID, and duplicate or misplaced entries are skipped. That way, one Tick with many grants gives the
	// same result as a separate Tick for each grant.
	for _, judged := range t.starts {
		if last < judged.Grant {
			t.startWithinHours(judged)
			last = judged.Grant
		}
	}
	return Outcome{Index: t.state.index}, nil
}

// recordDue logs the expiry of a request or grant, or starts a scheduled grant.
func (t *transition) recordDue(r *Request) {
	switch {
	case t.isEnded[r]:
	case r.Grant == nil && r.ScheduledEnd != 0 && t.now > r.ScheduledEnd:
		// The requested window has passed, so the request expires before its signed expiry time. The event must have a
		// reason, because hosts and older clients would otherwise not learn of the early end.
		why := t.reasonFor(broker.Refuse(broker.Expired, "window-over", r.ID, r.ScheduledEnd, r.Body.Role))
		t.addEvent(&event.RequestExpired{Request: r.ID, Why: why})
	case r.Grant == nil:
		t.addEvent(&event.RequestExpired{Request: r.ID})
	case t.now >= r.Grant.Until:
		t.addEvent(&event.GrantLapsed{Grant: r.Grant.ID})
	default:
		t.startGrant(r)
	}
}

// startGrant rechecks a scheduled grant when its window begins, and starts or revokes it.
func (t *transition) startGrant(r *Request) {
	if err := t.checkStart(r); err != nil {
		t.revokeByPolicy(r, err, broker.ProposerChecks{})
		return
	}
	if t.chain.Current().Roles[r.Body.Role].Hours != nil {
		// The role is limited to certain hours, which only the leader can check. startWithinHours starts the grant once
		// that check is done.
		return
	}
	t.addEvent(&event.GrantStarted{Grant: r.Grant.ID})
}

// checkStart verifies a grant again as a host would, and checks that it has the TOTP codes that the role now requires.
func (t *transition) checkStart(r *Request) error {
	if err := t.checkPolicyInForce(r.Body); err != nil {
		return err
	}
	if _, err := broker.Prove(t.chain, r.Dossier); err != nil {
		return err
	}

	checked, err := broker.CheckDossier(t.chain, r.Dossier)
	if err != nil {
		return err
	}
	t.dropWithoutCode(r, &checked)
	if checked.Missing() > 0 {
		return checked.QuorumError()
	}
	return t.checkRequestedWithCode(checked)
}

// startWithinHours handles a scheduled grant whose role is limited to certain hours. It starts the grant if the leader
// found the start time to be within those hours, and revokes it otherwise.
//
// It does nothing if the grant is not yet due, has ended or has already started. It also does nothing if judged.Checks
// holds no result for the hours, because the logged event must show why the grant was started or revoked.
func (t *transition) startWithinHours(judged event.StartCheck) {
	r := t.state.requests[judged.Grant.Stem()]
	if r == nil || r.Grant == nil || !r.Waiting || r.ClosedAt != 0 || t.now < r.Grant.From || t.now >= r.Grant.Until ||
		t.isEnded[r] || t.checkStart(r) != nil {
		return
	}

	role := t.chain.Current().Roles[r.Body.Role]
	t.checks = broker.ProposerChecks{Hours: judged.Checks.Hours, Local: judged.Checks.Local}
	if role.Hours == nil || t.checks == (broker.ProposerChecks{}) {
		return
	}
	if err := t.checkHours(r.Body.Role, role); err != nil {
		t.revokeByPolicy(r, err, t.checks)
		return
	}
	t.addEvent(&event.GrantStarted{Grant: r.Grant.ID, Checks: t.checks})
}
