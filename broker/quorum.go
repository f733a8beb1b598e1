package broker

import (
	"cmp"
	"slices"
	"strings"

	"pim-ssh/broker/idtoken/claims"
	"pim-ssh/broker/mfa"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// CheckApprover refuses a person who may not decide a request under this policy at this moment.
func CheckApprover(doc *policy.Document, r statement.Request, person statement.Person, at statement.Time) error {
	switch {
	case person == r.Person:
		return Refuse(Denied, "decision-own")
	case !doc.Decides(person, r.Role, at.Sub(r.Created)):
		return Refuse(Denied, "decision-not-approver", person, r.Role)
	case doc.MayBeSameUser(person, r.Person):
		return Refuse(Denied, "same-user", person, r.Person)
	}
	for _, namesake := range doc.Namesakes(person) { // who could approve a second time, with their listed key
		if doc.Decides(namesake, r.Role, policy.MaxWindow) {
			return Refuse(Denied, "same-user", person, namesake)
		}
	}
	return nil
}

// MayDecide reports whether a person may decide a request.
func MayDecide(doc *policy.Document, r statement.Request, person statement.Person, at statement.Time) bool {
	return doc.Decides(person, r.Role, at.Sub(r.Created)) && CheckApprover(doc, r, person, at) == nil
}

// MayRevoke reports whether a user may revoke a grant or deny a request: operators, stewards, and the role's
// approvers. That never waits for the grant of an operator role.
func MayRevoke(doc *policy.Document, person statement.Person, role statement.RoleName) bool {
	return doc.MayBe(statement.Operator, person) || doc.Steward(person) || doc.Decides(person, role, policy.MaxWindow)
}

// Approval is one approver's yes. It counts from Created to Until.
type Approval struct {
	Decision       statement.Hash // of the decision's payload
	Person         statement.Person
	Created, Until statement.Time
	SignIn         *policy.SignIn // what the decision's token says; nil without one
	Passkey        bool
}

func (a Approval) countsAt(at statement.Time) bool { return a.Created <= at && at <= a.Until }

// Tally counts the decisions on one request under the current policy.
type Tally struct {
	doc       *policy.Document
	role      statement.RoleName
	asker     statement.Person
	asked     statement.Time // when the request was created
	parts     []policy.Part  // of the quorum; empty when no approval is needed
	approvals []Approval     // by current approvers, the earliest first
	ignored   error          // why the last approval that does not count does not
	hosts     []statement.HostName
	allHosts  bool              // the request names labels, and no approver named hosts
	duration  statement.Seconds // the shortest that the requester or an approver named
	newest    statement.Time    // when the newest decision was created
}

// approversAt returns the distinct people whose approvals count at a moment. Somebody whom their provider renamed counts
// under the first name only.
func (t Tally) approversAt(at statement.Time) []statement.Person {
	var people []statement.Person
	var signIns []*policy.SignIn
	for _, a := range t.approvals {
		if a.countsAt(at) && !slices.Contains(people, a.Person) && !slices.ContainsFunc(signIns, a.SignIn.SameSubject) {
			people, signIns = append(people, a.Person), append(signIns, a.SignIn)
		}
	}
	return people
}

// signInsEnd returns when the first sign-in ends that the request or an approval rests on; Never without one.
func (t Tally) signInsEnd(a SignedRequest) statement.Time {
	end := Never
	if a.SignedIn != nil {
		end = a.SignedIn.Until
	}
	for _, approval := range t.approvals {
		if approval.SignIn != nil {
			end = min(end, approval.SignIn.Until)
		}
	}
	return end
}

// approvesPart returns a function that reports whether a person has an approval that counts at a moment, and that was
// valid for a part of the quorum when it was made.
func (t Tally) approvesPart(at statement.Time) func(statement.Person, policy.Part) bool {
	return func(person statement.Person, part policy.Part) bool {
		return slices.ContainsFunc(t.approvals, func(a Approval) bool {
			return a.Person == person && a.countsAt(at) &&
				t.doc.As(a.SignIn).Approves(person, t.role, part, a.Created.Sub(t.asked))
		})
	}
}

// fewestMissing returns the least number of approvals that were missing at any moment, and the earliest such moment: an
// approval may run out before the next one comes.
func (t Tally) fewestMissing() (missing int, at statement.Time) {
	missing = policy.Slots(t.parts)
	for _, a := range t.approvals {
		left := policy.Slots(t.parts) - t.filled(a.Created)
		if left < missing {
			missing, at = left, a.Created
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

// NeedsNoApproval reports whether the request opens without approval.
func (t Tally) NeedsNoApproval() bool { return len(t.parts) == 0 }

// QuorumError says how many approvals are missing, and why the last one that does not count does not.
func (t Tally) QuorumError() error {
	if t.ignored != nil {
		return Refuse(Denied, "approvals-missing-ignored", t.Missing(), t.ignored)
	}
	return Refuse(Denied, "approvals-missing", t.Missing())
}

// TallyApprovals counts approvals that were verified when they were filed. The document is As the request's sign-in.
func TallyApprovals(doc *policy.Document, r statement.Request, role policy.Role, filed []Approval) Tally {
	t := Tally{doc: doc, role: r.Role, asker: r.Person, asked: r.Created, parts: role.Quorum()}
	if doc.Preapproved(r) {
		t.parts = nil
	}
	t.approvals = append(t.approvals, filed...)
	return t
}

// tallyDecisions verifies and counts every decision. A denial makes the dossier void, whoever signed it: brokers add
// only denials of approvers. An approval may always narrow the request, but it counts only while its signer is an
// approver.
func tallyDecisions(c policy.Chain, a SignedRequest, role policy.Role, decisions []statement.Proof) (Tally, error) {
	t := TallyApprovals(c.Current().As(a.SignedIn), a.Request, role, nil)
	t.hosts, t.allHosts, t.duration, t.newest = slices.Clone(a.Hosts), len(a.Labels) > 0, a.Duration, a.Created
	for _, p := range decisions {
		if err := t.addDecision(c, a, p); err != nil {
			return Tally{}, err
		}
	}
	slices.SortFunc(t.approvals, func(x, y Approval) int {
		return cmp.Or(cmp.Compare(x.Created, y.Created), cmp.Compare(x.Person, y.Person), cmp.Compare(x.Until, y.Until))
	})
	return t, nil
}

func (t *Tally) addDecision(c policy.Chain, a SignedRequest, p statement.Proof) error {
	d, o, err := OpenStatement[statement.Decision](c, p)
	if err != nil {
		return err
	}
	id := a.Stem().Request()
	switch {
	case d.Request != a.Hash:
		return Refuse(Denied, "decision-misplaced", d.Person, StemOf(d.Request).Request(), id)
	case d.Verdict != statement.Approve:
		return Refuse(Denied, "decision-denied", d.Person, id, a.Role)
	case d.Created > a.Expires:
		return Refuse(Expired, "decision-late", d.Person, id, a.Expires)
	}
	if err := t.narrow(a, d); err != nil {
		return err
	}
	t.newest = max(t.newest, d.Created)
	signIn, err := Identify(c, o)
	if err != nil {
		t.ignored = err
		return nil
	}
	if err := t.checkApproval(a, d, o, signIn); err != nil {
		t.ignored = err
		return nil
	}
	if slices.ContainsFunc(t.approvals, func(x Approval) bool { return x.Person == d.Person }) {
		t.ignored = Refuse(Denied, "decision-repeated", d.Person)
	}
	t.approvals = append(t.approvals, Approval{o.Hash, d.Person, d.Created, d.NotAfter, signIn, o.Signers[0].ByPasskey()})
	return nil
}

// checkApproval reports why an approval does not count.
func (t *Tally) checkApproval(a SignedRequest, d statement.Decision, o statement.Opened, signIn *policy.SignIn) error {
	if signIn.SameSubject(a.SignedIn) {
		return Refuse(Denied, "decision-own")
	}
	if err := CheckApprover(t.doc.As(signIn), a.Request, d.Person, d.Created); err != nil {
		return err
	}
	return CheckApproval(t.doc.Roles[a.Role], a.Request, d, o, signIn)
}

// CheckApproval checks an approval's reason, key and sign-in against what the role demands of its approvers.
func CheckApproval(role policy.Role, r statement.Request, d statement.Decision, o statement.Opened,
	signIn *policy.SignIn) error {
	if o.Signers[0].ByPasskey() && role.Passkeys == 0 {
		return Refuse(Denied, "passkey-not-taken", r.Role)
	}
	if role.ApproverReason && strings.TrimSpace(d.Reason) == "" {
		return Refuse(Denied, "decision-without-reason", d.Person, r.Role)
	}
	if err := claims.CheckDemands(role, r.Role, role.Factors.Approve, signIn, max(d.Created, r.Created)); err != nil {
		return err
	}
	o.Signers = []statement.Signer{claims.TrustedSigner(o, signIn)}
	return mfa.CheckMessage(role.Factors.Approve, o)
}

// narrow applies the hosts and the duration that an approver leaves of a request. An approval for more than the request
// is refused.
func (t *Tally) narrow(a SignedRequest, d statement.Decision) error {
	for _, h := range d.Hosts {
		if _, named := slices.BinarySearch(a.Hosts, h); !named && len(a.Labels) == 0 {
			return Refuse(Invalid, "approval-foreign-host", d.Person, h)
		}
	}
	if d.Duration > a.Duration {
		return Refuse(Invalid, "approval-too-long", d.Person, d.Duration, a.Duration)
	}
	if d.Hosts != nil && t.allHosts {
		t.hosts, t.allHosts = slices.Clone(d.Hosts), false
	}
	if d.Hosts != nil {
		t.hosts = slices.DeleteFunc(t.hosts, func(h statement.HostName) bool { return !slices.Contains(d.Hosts, h) })
	}
	if d.Duration != 0 {
		t.duration = min(t.duration, d.Duration)
	}
	return nil
}
