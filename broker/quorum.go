package broker

import (
	"cmp"
	"slices"
	"strings"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/protocol/mfa"
	"pim-ssh/broker/statement"
)

// CheckApprover refuses a user who may not approve or deny a request under this policy at the given time.
func CheckApprover(doc *policy.Document, r statement.Request, person statement.Person, at statement.Time) error {
	switch {
	case person == r.Person:
		return Refuse(Denied, "decision-own")
	case !doc.Decides(person, r.Role, at.Sub(r.Created)):
		return Refuse(Denied, "decision-not-approver", person, r.Role)
	case doc.MayBeSameUser(person, r.Person):
		return Refuse(Denied, "same-user", person, r.Person)
	}
	// Refuse an SSO user such as bob@corp if the policy also lists an approver bob. They may be the same human, who
	// could then approve twice: once through SSO, and once with the listed key.
	for _, namesake := range doc.Namesakes(person) {
		if doc.Decides(namesake, r.Role, policy.MaxWindow) {
			return Refuse(Denied, "same-user", person, namesake)
		}
	}
	return nil
}

// MayDecide reports whether a user may approve or deny a request.
func MayDecide(doc *policy.Document, r statement.Request, person statement.Person, at statement.Time) bool {
	return doc.Decides(person, r.Role, at.Sub(r.Created)) && CheckApprover(doc, r, person, at) == nil
}

// MayRevoke reports whether a user may revoke a grant or deny a request: operators, stewards, and the role's
// approvers. A user who is eligible for an operator role needs no grant for this.
func MayRevoke(doc *policy.Document, person statement.Person, role statement.RoleName) bool {
	return doc.MayBe(statement.Operator, person) || doc.Steward(person) || doc.Decides(person, role, policy.MaxWindow)
}

// Approval is one verified approval. It is valid from Created to Until, inclusive.
type Approval struct {
	Decision       statement.Hash // hash of the decision's payload
	Person         statement.Person
	Created, Until statement.Time
	SignIn         *policy.SignIn // the approver's SSO login; nil if the decision has no token
	Passkey        bool
}

func (a Approval) validAt(at statement.Time) bool { return a.Created <= at && at <= a.Until }

// Tally counts the decisions on one request under the current policy.
type Tally struct {
	doc         *policy.Document
	role        statement.RoleName
	requester   statement.Person
	requestedAt statement.Time
	parts       []policy.Part // the required approvals, such as "2 from sre"; empty if none are needed
	approvals   []Approval    // the approvals of current approvers, earliest first
	ignored     error         // if any approvals were not counted, the reason for the last one; see QuorumError
	hosts       []statement.HostName
	allHosts    bool              // true if the request selects hosts by label, and no approver has limited the hosts
	duration    statement.Seconds // the shortest duration that the requester or an approver named
	newest      statement.Time    // when the newest decision was created
}

// approversAt returns the users whose approvals are valid at a given time, each only once. It also compares SSO
// subjects, so a user cannot count twice by approving again after being renamed at the identity provider. Such a user
// appears under the name in their first approval.
func (t Tally) approversAt(at statement.Time) []statement.Person {
	var users []statement.Person
	var logins []*policy.SignIn
	for _, a := range t.approvals {
		if !a.validAt(at) {
			continue
		}
		seen := slices.Contains(users, a.Person) || slices.ContainsFunc(logins, a.SignIn.SameSubject)
		if !seen {
			users = append(users, a.Person)
			logins = append(logins, a.SignIn)
		}
	}
	return users
}

// firstSSOExpiry returns the earliest end of the SSO sessions behind the request and its approvals, or Never if there
// are none.
func (t Tally) firstSSOExpiry(req SignedRequest) statement.Time {
	end := Never
	if req.SignedIn != nil {
		end = req.SignedIn.Until
	}
	for _, approval := range t.approvals {
		if approval.SignIn != nil {
			end = min(end, approval.SignIn.Until)
		}
	}
	return end
}

// approvesPart returns a function that reports whether a user's approval counts towards one part of the quorum, such as
// "2 from sre". The approval must be valid at the given time. A fallback approver's approval counts only if the request
// had already waited long enough when they signed.
func (t Tally) approvesPart(at statement.Time) func(statement.Person, policy.Part) bool {
	return func(person statement.Person, part policy.Part) bool {
		return slices.ContainsFunc(t.approvals, func(a Approval) bool {
			if a.Person != person || !a.validAt(at) {
				return false
			}
			requestAge := a.Created.Sub(t.requestedAt)
			return t.doc.As(a.SignIn).Approves(person, t.role, part, requestAge)
		})
	}
}

// fewestMissing finds the time at which the request first came closest to having enough approvals. It returns how many
// were still missing then, and that time.
//
// Simply counting all approvals would be wrong, because one may expire before the next is signed. So it counts those
// that were valid at the time of each approval.
func (t Tally) fewestMissing() (missing int, at statement.Time) {
	missing = policy.Slots(t.parts)
	for _, a := range t.approvals {
		left := policy.Slots(t.parts) - t.filled(a.Created)
		if left < missing {
			missing = left
			at = a.Created
		}
	}
	return missing, at
}

// Missing returns how many approvals are still needed.
func (t Tally) Missing() int {
	missing, _ := t.fewestMissing()
	return missing
}

// filledAt returns when the quorum was first complete; zero when none is needed.
func (t Tally) filledAt() statement.Time {
	_, at := t.fewestMissing()
	return at
}

// NeedsNoApproval reports whether the request is granted without approval.
func (t Tally) NeedsNoApproval() bool { return len(t.parts) == 0 }

// QuorumError says how many approvals are missing, and, if any were ignored, the reason for the last one.
func (t Tally) QuorumError() error {
	if t.ignored != nil {
		return Refuse(Denied, "approvals-missing-ignored", t.Missing(), t.ignored)
	}
	return Refuse(Denied, "approvals-missing", t.Missing())
}

// TallyApprovals counts approvals that the caller has already verified. If the requester logged in with SSO, doc must
// be the result of Document.As for that login.
func TallyApprovals(doc *policy.Document, r statement.Request, role policy.Role, filed []Approval) Tally {
	t := Tally{doc: doc, role: r.Role, requester: r.Person, requestedAt: r.Created, parts: role.Quorum()}
	if doc.Preapproved(r) {
		t.parts = nil
	}
	t.approvals = append(t.approvals, filed...)
	return t
}

// tallyDecisions verifies and counts the approvals and denials of a request. An approval counts towards the quorum only
// if its signer is still an approver.
//
// Restrictions in a decision apply no matter who signed it, which is safe because they can only take access away. So
// any denial invalidates the whole grant proof, and even an approval that does not count may reduce the hosts or the
// duration.
func tallyDecisions(c policy.Chain, req SignedRequest, role policy.Role, decisions []statement.Proof) (Tally, error) {
	t := TallyApprovals(c.Current().As(req.SignedIn), req.Request, role, nil)
	t.hosts = slices.Clone(req.Hosts)
	t.allHosts = len(req.Labels) > 0
	t.duration = req.Duration
	t.newest = req.Created

	for _, p := range decisions {
		if err := t.addDecision(c, req, p); err != nil {
			return Tally{}, err
		}
	}

	slices.SortFunc(t.approvals, func(x, y Approval) int {
		return cmp.Or(
			cmp.Compare(x.Created, y.Created),
			cmp.Compare(x.Person, y.Person),
			cmp.Compare(x.Until, y.Until),
		)
	})
	return t, nil
}

// addDecision verifies one decision and counts it. It returns an error only if the decision invalidates the whole grant
// proof, as a denial does. An approval that the current policy does not accept is just not counted. A grant therefore
// survives the removal of an approver, as long as enough other approvals remain.
func (t *Tally) addDecision(c policy.Chain, req SignedRequest, p statement.Proof) error {
	d, o, err := OpenStatement[statement.Decision](c, p)
	if err != nil {
		return err
	}

	id := req.Stem().Request()
	switch {
	case d.Request != req.Hash:
		return Refuse(Denied, "decision-misplaced", d.Person, StemOf(d.Request).Request(), id)
	case d.Verdict != statement.Approve:
		return Refuse(Denied, "decision-denied", d.Person, id, req.Role)
	case d.Created > req.Expires:
		return Refuse(Expired, "decision-late", d.Person, id, req.Expires)
	}

	if err := t.narrow(req, d); err != nil {
		return err
	}
	t.newest = max(t.newest, d.Created)

	signIn, err := Identify(c, o)
	if err != nil {
		t.ignored = err
		return nil
	}
	if err := t.checkApproval(req, d, o, signIn); err != nil {
		t.ignored = err
		return nil
	}

	if slices.ContainsFunc(t.approvals, func(x Approval) bool { return x.Person == d.Person }) {
		// This user has already approved. Keep the second approval anyway, in case the first one expires. It cannot
		// count twice, because approversAt returns each user only once.
		t.ignored = Refuse(Denied, "decision-repeated", d.Person)
	}
	t.approvals = append(t.approvals, Approval{
		Decision: o.Hash,
		Person:   d.Person,
		Created:  d.Created,
		Until:    d.NotAfter,
		SignIn:   signIn,
		Passkey:  o.Signers[0].ByPasskey(),
	})
	return nil
}

// checkApproval returns an error if an approval must be left out of the quorum.
func (t *Tally) checkApproval(req SignedRequest, d statement.Decision, o statement.Opened, signIn *policy.SignIn) error {
	if signIn.SameSubject(req.SignedIn) {
		return Refuse(Denied, "decision-own")
	}
	if err := CheckApprover(t.doc.As(signIn), req.Request, d.Person, d.Created); err != nil {
		return err
	}
	return CheckApproval(t.doc.Roles[req.Role], req.Request, d, o, signIn)
}

// CheckApproval checks an approval's reason, key and SSO login against what the role requires of its approvers.
func CheckApproval(role policy.Role, r statement.Request, d statement.Decision, o statement.Opened,
	signIn *policy.SignIn) error {
	if o.Signers[0].ByPasskey() && role.Passkeys == 0 {
		return Refuse(Denied, "passkey-not-taken", r.Role)
	}
	if role.ApproverReason && strings.TrimSpace(d.Reason) == "" {
		return Refuse(Denied, "decision-without-reason", d.Person, r.Role)
	}
	// Measure the SSO login's age at the time of the approval, but no earlier than the request. An approver could
	// otherwise backdate the approval to make an old login look recent.
	freshAt := max(d.Created, r.Created)
	if err := claims.CheckDemands(role, r.Role, role.Factors.Approve, signIn, freshAt); err != nil {
		return err
	}
	o.Signers = []statement.Signer{claims.TrustedSigner(o, signIn)}
	return mfa.CheckMessage(role.Factors.Approve, o)
}

// narrow applies an approval that is for fewer hosts or a shorter time than the request. It refuses an approval for
// more than was requested.
//
// If the request selects hosts by label, there is no list to compare with, so the approval may name any host. That
// cannot widen access, because the grant still works only on hosts with the requested labels (see Scope.Names).
func (t *Tally) narrow(req SignedRequest, d statement.Decision) error {
	for _, h := range d.Hosts {
		if _, named := slices.BinarySearch(req.Hosts, h); !named && len(req.Labels) == 0 {
			return Refuse(Invalid, "approval-foreign-host", d.Person, h)
		}
	}
	if d.Duration > req.Duration {
		return Refuse(Invalid, "approval-too-long", d.Person, d.Duration, req.Duration)
	}

	if d.Hosts != nil && t.allHosts {
		t.hosts = slices.Clone(d.Hosts)
		t.allHosts = false
	}
	if d.Hosts != nil {
		t.hosts = slices.DeleteFunc(t.hosts, func(h statement.HostName) bool { return !slices.Contains(d.Hosts, h) })
	}
	if d.Duration != 0 {
		t.duration = min(t.duration, d.Duration)
	}
	return nil
}
