package fsm

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Request is a submitted request, together with its grant once it is approved. It is read-only.
type Request struct {
	ID             broker.RequestID    `json:"id"`
	Index          uint64              `json:"index"` // index of the RequestFiled event
	FiledAt        statement.Time      `json:"filed_at"`
	State          broker.RequestState `json:"state"`
	ClosedAt       statement.Time      `json:"closed_at,omitzero"` // when the request or its grant ended
	EndedBy        statement.Person    `json:"ended_by,omitzero"`  // empty if a policy revision ended the request or grant
	Dossier        broker.Dossier      `json:"dossier"`
	Grant          *broker.Grant       `json:"grant"` // null until approved
	Issued         []Issued            `json:"issued"`
	Waiting        bool                `json:"waiting,omitzero"` // the grant is scheduled and has not started
	ExtraApprovals int                 `json:"more,omitzero"`    // how many extra approvals a hook demanded
	// AskedWithCode is true if the requester gave a TOTP code with the request, or shortly before.
	AskedWithCode bool `json:"coded,omitzero"`
	// ApprovedWithCode lists the decisions whose approver gave a TOTP code with the decision, or shortly before.
	ApprovedWithCode []statement.Hash `json:"proved,omitempty"`
	EndedOn          EndedHosts       `json:"ended_on,omitempty"` // hosts that reported the grant's end
	// WindowOver is when the request expires because the time for its grant has run out. It is set only while the
	// request has all of the role's approvals, but brokers still wait for TOTP codes or a hook's extra approvals. See
	// updateWindowOver.
	WindowOver  statement.Time     `json:"over,omitzero"`
	Alerted     []policy.AlertRule `json:"alerted,omitempty"`     // alerts whose on_alert action has been applied
	SignIn      *policy.SignIn     `json:"sign_in,omitzero"`      // the requester's SSO login, without groups
	SignInsEnd  statement.Time     `json:"sign_ins_end,omitzero"` // when the first SSO login expires; see updateSignInsEnd
	FormerUntil statement.Time     `json:"former_until,omitzero"` // the grant's end before it was shortened

	ScheduledEnd statement.Time `json:"scheduled_end,omitzero"` // the end of the scheduled window; see updateScheduledEnd

	Body      statement.Request `json:"-"` // decoded from Dossier.Request
	approvals []approval        // in the order filed
}

// Requester returns the requester, with their SSO login if the request had one.
func (r Request) Requester() Signer { return Signer{r.Body.Person, r.SignIn} }

// Issued records that brokers may sign an SSH certificate for Key. The certificate's serial number is the audit log
// index of the CertificateIssued event.
type Issued struct {
	Key    statement.Key `json:"key"`
	Serial uint64        `json:"serial"`
}

// updateWindowOver sets r.WindowOver to the time at which a pending request's grant would end.
//
// A grant's window is computed from the signed messages alone, so its time starts to run as soon as the role's
// approvals are complete. But brokers may keep the request pending after that, to wait for TOTP codes or a hook's extra
// approvals. If the window ends during that wait, the request expires.
func (s *State) updateWindowOver(r *Request) {
	r.WindowOver = 0
	if g, err := broker.Prove(s.chain, r.Dossier); err == nil {
		r.WindowOver = g.Until
	}
}

// updateSignInsEnd records the earliest expiry among the SSO logins of the requester and the approvers. The grant
// cannot start after that.
func (s *State) updateSignInsEnd(r *Request) {
	r.SignInsEnd = 0
	if r.SignIn != nil {
		r.SignInsEnd = r.SignIn.Until
	}
	for _, a := range s.approvalsOf(r) {
		if a.SignIn != nil && (r.SignInsEnd == 0 || a.SignIn.Until < r.SignInsEnd) {
			r.SignInsEnd = a.SignIn.Until
		}
	}
}

// updateScheduledEnd makes a pending scheduled request expire at the end of its requested window, if that is before its
// signed expiry. Otherwise a request for 10:00 to 11:00 could be approved at 15:00, and would give an hour of access at
// a time that nobody requested.
func (s *State) updateScheduledEnd(r *Request) {
	end := r.Body.At.Add(r.Body.Duration)
	if s.Rules() >= feature.ExpiringScheduled && r.Grant == nil && r.Body.At != 0 && r.Body.Extends == "" && end < r.Body.Expires {
		r.ScheduledEnd = end
	}
}

// Deadline returns the time after which the request expires unanswered.
func (r Request) Deadline() statement.Time { return cmp.Or(r.ScheduledEnd, r.Body.Expires) }

// awaitsBrokerChecks reports whether a pending request may have to meet requirements that only brokers check.
func (s *State) awaitsBrokerChecks(r *Request) bool {
	return r.StateAt(s.now) == broker.StatePending &&
		(r.WindowOver != 0 || r.ExtraApprovals > 0 ||
			s.chain.Current().Roles[r.Body.Role].Factors.Approve == policy.TOTP)
}

// StateAt returns the request's state at the given time. A pending request counts as expired even before its expiry is
// logged.
func (r Request) StateAt(now statement.Time) broker.RequestState {
	if r.State == broker.StatePending && now >= r.expires() {
		return broker.StateExpired
	}
	return r.State
}

// expires returns the time at which a pending request can no longer become a grant.
func (r Request) expires() statement.Time {
	return min(r.Deadline()+1, cmp.Or(r.WindowOver, broker.Never), cmp.Or(r.SignInsEnd, broker.Never))
}

// lastMoment returns the time after which the request can no longer give access anywhere. For a grant, that is the end
// of its window, or its former end if the window was shortened. For any other request, it is the signed expiry time.
func (r Request) lastMoment() statement.Time {
	if r.Grant != nil {
		return max(r.Grant.Until, r.FormerUntil)
	}
	return r.Body.Expires
}

// live reports whether the request became a grant that gives access now or later.
func (r Request) live(now statement.Time) bool {
	if r.Grant == nil {
		return false
	}
	phase := r.Grant.Phase(now)
	return phase == broker.PhaseWaiting || phase == broker.PhaseActive
}

// dueAt returns when a Tick must next act on an open request: at its grant's scheduled start, or when the request or
// grant expires.
func (r *Request) dueAt() statement.Time {
	switch {
	case r.Grant != nil && r.Waiting:
		return r.Grant.From
	case r.Grant != nil:
		return r.Grant.Until
	default:
		return r.expires()
	}
}

// fileRequest decides a request for a role.
func (t *transition) fileRequest(r statement.Request, o statement.Opened, p statement.Proof) error {
	a := broker.SignedRequest{Request: r, Hash: o.Hash, Signer: o.Signers[0], SignedIn: t.signer.SignIn}
	id := a.Stem().Request()
	if _, filed := t.state.requests[id.Stem()]; filed {
		return broker.Refuse(broker.Conflict, "request-repeated", id)
	}
	if err := t.checkRequest(a); err != nil {
		return err
	}

	t.addEvent(&event.RequestFiled{Request: id, Person: r.Person, Role: r.Role, Checks: t.checks, Proof: p})
	dossier := broker.Dossier{Request: p}
	checked, err := broker.CheckDossier(t.chain, dossier)
	if err != nil {
		return err
	}

	if checked.Missing() > 0 || t.checks.ExtraApprovals() > 0 {
		return t.checkHookDemand(checked)
	}
	return t.openGrant(checked, dossier, o.Hash)
}

// checkRequest checks that the user is eligible for the requested role and hosts. It also enforces the limits on
// requests that brokers check but hosts do not.
func (t *transition) checkRequest(a broker.SignedRequest) error {
	role, err := broker.CheckEligible(t.chain.Current(), a)
	if err != nil {
		return err
	}
	if err := t.state.rejections[personRole{a.Person, a.Role}].check(t.chain.Current()); err != nil {
		return err
	}
	switch {
	case a.Duration > role.Longest:
		return broker.Refuse(broker.Denied, "duration-too-long", a.Duration.Std(), role.Longest.Std(), a.Role)
	case a.Expires <= t.now:
		return broker.Refuse(broker.Expired, "request-expired-before", a.Expires, a.Role)
	case a.Expires > a.Created.Add(role.Pending):
		return broker.Refuse(broker.Denied, "request-open-too-long", a.Expires, a.Role, role.Pending.Std())
	}

	if err := checkLabels(a.Request, role); err != nil {
		return err
	}
	entries := t.chain.Current().EligibilityOf(a.Person, a.Role)
	for _, name := range a.Hosts {
		host, enrolled := t.state.hosts.get(name)
		if !enrolled {
			return broker.Refuse(broker.Missing, "host-missing", name)
		}
		if !role.Hosts.Selects(name, host.Labels) {
			return broker.Refuse(broker.Denied, "role-elsewhere", a.Role, name)
		}
		if !slices.ContainsFunc(entries,
			func(e policy.Eligibility) bool { return e.Covers(name, host.Labels, a.EarliestStart()) }) {
			return broker.Refuse(broker.Missing, "eligible-elsewhere", a.Person, a.Role, name, a.EarliestStart())
		}
		if err := checkRunsCommands(a.Request, name, host.Readiness); err != nil {
			return err
		}
	}

	if err := t.checkDuplicate(a); err != nil {
		return err
	}
	if err := t.checkOpenCount(); err != nil {
		return err
	}
	if err := t.checkEndedCount(a.Request, role); err != nil {
		return err
	}
	if err := t.checkOpenReviews(role); err != nil {
		return err
	}
	return t.checkBrokerDemands(a, role)
}

// releaseBefore070 matches the versions of pim-hostd that cannot verify a request for a command.
var releaseBefore070 = regexp.MustCompile(`^0\.[1-6]\.`)

// checkRunsCommands refuses a command before approvers see it, if the host has reported that it cannot run one.
func checkRunsCommands(r statement.Request, name statement.HostName, reported *broker.Readiness) error {
	switch {
	case !r.IsCommand() || reported == nil:
	case releaseBefore070.MatchString(reported.Version):
		return broker.Refuse(broker.Denied, "command-host-too-old", name, reported.Version)
	case r.Command.Input != "" && strings.HasPrefix(reported.Version, "0.7."):
		return broker.Refuse(broker.Denied, "input-host-too-old", name, reported.Version)
	case reported.Mode == statement.Observing:
		return broker.Refuse(broker.Denied, "command-host-observes", name)
	}
	return nil
}

// checkBrokerDemands validates an extension, and the conditions that only brokers can check: budget, network, hours,
// TOTP code and hook.
func (t *transition) checkBrokerDemands(a broker.SignedRequest, role policy.Role) error {
	if err := t.checkExtension(a); err != nil {
		return err
	}
	if err := t.checkBudget(t.signer, a.Role, role, a.Duration); err != nil {
		return err
	}
	if err := t.checkConditions(a.Role, role); err != nil {
		return err
	}
	factor := t.chain.Current().RequestFactor(a.Request)
	if err := t.checkCode(factor, role.Factors.Fresh, a.Person, a.Code); err != nil {
		return err
	}
	return t.checkHook(a.Role, role)
}

// checkExtension checks that an extension continues one of the requester's live grants for the same role, leaves no gap
// and adds no hosts.
func (t *transition) checkExtension(a broker.SignedRequest) error {
	if a.Extends == "" {
		return nil
	}

	id := broker.GrantID(a.Extends)
	r, filed := t.state.requests[id.Stem()]
	if !filed || r.Grant == nil || !t.signer.is(r.Requester()) {
		return broker.Refuse(broker.Missing, "extended-grant-missing", a.Person, id)
	}
	if err := t.checkLive(r); err != nil {
		return err
	}

	switch {
	case r.Body.IsCommand():
		return broker.Refuse(broker.Invalid, "command-not-extended", id)
	case r.Body.Role != a.Role:
		return broker.Refuse(broker.Invalid, "extension-other-role", id, r.Body.Role, a.Role)
	case a.EarliestStart() > r.Grant.Until:
		return broker.Refuse(broker.Invalid, "extension-with-gap", id, r.Grant.Until, a.Role)
	case !t.state.staysWithin(a.Request, r.Grant):
		return broker.Refuse(broker.Invalid, "extension-other-hosts", a.Stem().Request(), id, a.Role)
	}
	return nil
}

// MaxOpen limits how many pending requests and live grants one user may have at once. Each takes up memory on every
// broker while it lasts, and grants are stored on hosts too.
const MaxOpen = 200

func (t *transition) checkOpenCount() error {
	if open := t.state.openBy[t.signer.Holder()]; open >= MaxOpen {
		return broker.Refuse(broker.Conflict, "open-too-many", t.signer.Person, open)
	}
	return nil
}

// requestKey holds the fields that make two requests duplicates of each other. At most one request with a given key can
// be pending.
type requestKey struct {
	holder Holder
	job    statement.Key
	role   statement.RoleName
	hosts  statement.Hash // hash of the labels, or of the space-separated host names

	// From rules version 5, requests that differ in any of these fields are not duplicates.
	at             statement.Time
	duration       statement.Seconds
	reason, ticket string
	extends        string
	command        statement.Command
}

func (s *State) requestKeyOf(r statement.Request, asker Signer) requestKey {
	names := []byte(labelsText(r.Labels))
	for _, h := range r.Hosts {
		names = append(append(names, h...), ' ')
	}
	key := requestKey{holder: asker.Holder(), job: asker.JobKey(), role: r.Role, hosts: statement.HashOf(names)}
	if s.Rules() >= feature.DuplicatesByTerms {
		key.at = r.At
		key.duration = r.Duration
		key.reason = r.Reason
		key.ticket = r.Ticket
		key.extends = r.Extends
		key.command = r.Command
	}
	return key
}

// raiseRules switches to a new rules version. It rebuilds the index that detects duplicate requests, and recomputes
// each pending request's ScheduledEnd, because both depend on the version.
func (s *State) raiseRules(rules int) {
	s.cluster.Rules = rules
	pending := slices.Collect(maps.Values(s.pending))
	clear(s.pending)
	for _, stem := range pending {
		if r, held := s.requests[stem]; held {
			s.pending[s.requestKeyOf(r.Body, r.Requester())] = stem
		}
	}
	for stem := range s.open {
		s.changeRequest(stem, s.updateScheduledEnd)
	}
}

// checkDuplicate refuses a second pending request for the same thing.
func (t *transition) checkDuplicate(a broker.SignedRequest) error {
	stem, found := t.state.pending[t.state.requestKeyOf(a.Request, t.signer)]
	if found && t.state.requests[stem].StateAt(t.now) == broker.StatePending {
		return broker.Refuse(broker.Conflict, "request-twice", stem.Request())
	}
	return nil
}

// requestFor looks up a request. If the signer may not see the request, it returns the same error as for a missing
// request.
func (t *transition) requestFor(id broker.RequestID) (*Request, error) {
	r, filed := t.state.requests[id.Stem()]
	isVisible := filed && MaySee(t.chain.Current(), r, t.signer)
	if isVisible && t.rules < feature.DenialsByRevokers && r.Grant == nil {
		isVisible = MaySeeActivity(t.chain.Current(), r.Requester(), r.Body.Role, t.signer)
	}
	if !isVisible {
		return nil, broker.Refuse(broker.Missing, "request-missing", id)
	}
	return r, nil
}

// checkPending refuses to decide or withdraw a request that is no longer pending.
func (t *transition) checkPending(r *Request) error {
	switch state := r.StateAt(t.now); state {
	case broker.StatePending:
		return nil
	case broker.StateExpired:
		if r.SignInsEnd == r.expires() && t.now >= r.SignInsEnd {
			return broker.Refuse(broker.Expired, "sign-in-ends-first", r.ID, t.now, r.SignInsEnd)
		}
		if at := cmp.Or(r.WindowOver, r.ClosedAt); at != 0 && at <= r.Deadline() {
			return broker.Refuse(broker.Expired, "request-over", r.ID, at)
		}
		return broker.Refuse(broker.Expired, "request-expired", r.ID, r.Deadline())
	default:
		return broker.Refuse(broker.Conflict, "request-closed", r.ID, state)
	}
}

// checkRequestedWithCode refuses a request that was made without a TOTP code under an earlier policy, if the current policy
// requires one.
func (t *transition) checkRequestedWithCode(checked broker.CheckedDossier) error {
	if r := t.state.requests[checked.Request.Stem()]; r == nil || r.AskedWithCode ||
		checked.Role.Factors.Ask != policy.TOTP || (checked.NeedsNoApproval() && !checked.Role.NeedsNoApproval()) {
		return nil
	}
	if t.chain.Current().As(checked.Request.SignedIn).Preapproved(checked.Request.Request) {
		return nil
	}
	return broker.Refuse(broker.Denied, "code-wanted", checked.Request.Stem().Request(), checked.Request.Role)
}

// openGrant logs the grant for a fully approved request, and one certificate for each of its keys. The call to
// broker.Prove does not verify the signatures again, because statement.Open has already cached the results.
func (t *transition) openGrant(checked broker.CheckedDossier, d broker.Dossier, by statement.Hash) error {
	g, err := broker.Prove(t.chain, d)
	if err != nil {
		return err
	}
	if g.Until <= t.now {
		return broker.Refuse(broker.Expired, "window-over", g.ID, g.Until, g.Role)
	}
	if err := t.checkBudget(holderOf(g), g.Role, checked.Role, g.Until.Sub(g.From)); err != nil {
		return err
	}
	if err := t.checkRequestedWithCode(checked); err != nil {
		return err
	}

	t.addEvent(&event.GrantOpened{By: by, Grant: g})
	for _, key := range g.Keys {
		t.addEvent(&event.CertificateIssued{Grant: g.ID, Key: key})
	}
	return nil
}
