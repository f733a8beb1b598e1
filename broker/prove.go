package broker

import (
	"slices"

	"pim-ssh/broker/idtoken/claims"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Prove checks everything about a dossier that depends on neither host nor clock, under the chain's current policy:
// every signature; that each key belongs to the person who signed (Identify); eligibility; a quorum of distinct current
// approvers, never the requester; that nobody denied or ended it; limits, hosts, keys and the window. It refuses with
// Unavailable when a statement names a newer policy than this chain has: get the newer policy, then ask again.
//
// The window ends with the first sign-in to end that the request or an approval rests on. Another statement or revision
// can only move that end nearer, with one exception: if a spare approval stops counting, the others decide the window.
//
// Prove is the only function that makes a Grant. Hosts call it for each dossier, brokers before a grant opens, and
// auditors when they decide the record again. Grant.On and Grant.LiveOn then check host and clock.
func Prove(c policy.Chain, d Dossier) (Grant, error) {
	checked, err := CheckDossier(c, d)
	if err != nil {
		return Grant{}, err
	}
	if checked.Missing() > 0 {
		return Grant{}, checked.QuorumError()
	}
	return checked.grant(c.As(checked.Request.SignedIn), d.Certificates)
}

// SignedRequest is a request whose signature was verified and whose signer's key is the requester's.
type SignedRequest struct {
	statement.Request
	Hash     statement.Hash
	Signer   statement.Signer
	SignedIn *policy.SignIn // what the request's token says; nil without one
}

// Stem returns the stem that the request's bytes give.
func (a SignedRequest) Stem() Stem { return StemOf(a.Hash) }

// CheckedDossier is a dossier that breaks no rule. Its quorum may still be incomplete.
type CheckedDossier struct {
	Tally
	Request SignedRequest
	Role    policy.Role
	longest statement.Seconds
}

// CheckDossier checks a dossier against every rule but the complete quorum. It is the first half of Prove, by which
// brokers learn what a pending request lacks. It gives no grant.
func CheckDossier(c policy.Chain, d Dossier) (CheckedDossier, error) {
	c = c.As(nil) // each statement counts by its own sign-in
	if d.Ended != nil {
		return CheckedDossier{}, Refuse(Denied, "request-ended", d.Stem().Request(), d.Ended.How, d.Ended.At)
	}
	a, err := openRequest(c, d.Request)
	if err != nil {
		return CheckedDossier{}, err
	}
	if len(d.Decisions) > MaxDecisions {
		return CheckedDossier{}, Refuse(Invalid, "decisions-too-many", a.Stem().Request(), len(d.Decisions), MaxDecisions)
	}
	role, err := CheckEligible(c.Current(), a)
	if err != nil {
		return CheckedDossier{}, err
	}
	longest, err := longestSince(c, a)
	if err != nil {
		return CheckedDossier{}, err
	}
	if err := checkRoleDemands(c.Current().As(a.SignedIn), role, a); err != nil {
		return CheckedDossier{}, err
	}
	t, err := tallyDecisions(c, a, role, d.Decisions)
	if err != nil {
		return CheckedDossier{}, err
	}
	return CheckedDossier{Tally: t, Request: a, Role: role, longest: longest}, nil
}

// MaxDecisions is how many decisions one dossier may hold, so that proving it takes a bounded time whoever made it.
const MaxDecisions = 1000

// OpenStatement opens a proof as one kind of statement and checks its deployment and policy revision. It does not check
// whose key signed it: CheckSigner does.
func OpenStatement[B statement.Body](c policy.Chain, p statement.Proof) (B, statement.Opened, error) {
	body, o, err := statement.OpenAs[B](p)
	if other, is := err.(statement.OtherKindError); is {
		return body, o, Refuse(Invalid, "statement-misplaced", other.Got)
	}
	if err != nil {
		return body, o, Refuse(Invalid, "statement-unsound", err)
	}
	return body, o, CheckHead(c, body.Header())
}

// CheckHead refuses a statement that is for another deployment, or made under a policy revision that this chain does
// not have.
func CheckHead(c policy.Chain, h statement.Head) error {
	if h.Deployment != c.Deployment() {
		return Refuse(Denied, "deployment-other", h.Kind)
	}
	switch c.Place(h.Policy) {
	case policy.Known:
		return nil
	case policy.Ahead:
		return Refuse(Unavailable, "policy-behind", h.Kind, h.Policy.Revision, c.Ref().Revision)
	default:
		return Refuse(Denied, "policy-foreign", h.Kind, h.Policy.Revision)
	}
}

// CheckSigner refuses a statement whose key this policy does not list for the person whom it names. No sign-in helps.
func CheckSigner(doc *policy.Document, o statement.Opened) error {
	h := o.Body.Header()
	key := o.Signers[0].Key
	if h.Person == "" || !doc.ListsKey(h.Person, key) {
		return Refuse(Denied, "key-foreign", h.Kind, h.Person, key.Fingerprint())
	}
	return nil
}

func openRequest(c policy.Chain, p statement.Proof) (SignedRequest, error) {
	body, o, err := OpenStatement[statement.Request](c, p)
	if err != nil {
		return SignedRequest{}, err
	}
	signIn, err := Identify(c, o)
	if err != nil {
		return SignedRequest{}, err
	}
	return SignedRequest{Request: body, Hash: o.Hash, Signer: claims.TrustedSigner(o, signIn), SignedIn: signIn}, nil
}

// CheckEligible refuses a request for a role that the requester may not ask for today, and returns the role.
func CheckEligible(doc *policy.Document, a SignedRequest) (policy.Role, error) {
	role, known := doc.Roles[a.Role]
	if !known {
		return role, Refuse(Missing, "role-missing", a.Role)
	}
	if !doc.As(a.SignedIn).Eligible(a.Person, a.Role) {
		return role, Refuse(Missing, "not-eligible", a.Person, a.Role)
	}
	if a.Admin != role.Admin {
		return role, Refuse(Denied, "admin-role-mismatch", a.Role)
	}
	if len(a.Labels) > 0 && !role.ByLabel {
		return role, Refuse(Denied, "labels-not-allowed", a.Role)
	}
	if err := checkOwnAccount(doc, role, a); err != nil {
		return role, err
	}
	return role, policy.CheckKeyOwner(doc, a.Person, a.Keys...)
}

// longestSince returns the least value that the role's longest had in any revision from the requester's to the current
// one, so that no later policy prolongs a window that people signed under an earlier one.
func longestSince(c policy.Chain, a SignedRequest) (statement.Seconds, error) {
	longest := c.Current().Roles[a.Role].Longest
	for _, span := range c.Spans(a.Policy.Revision, policy.TopicRole(a.Role)) {
		doc, _ := c.At(span.Last)
		role, known := doc.Roles[a.Role]
		if !known {
			return 0, Refuse(Denied, "role-new", span.First, a.Role)
		}
		longest = min(longest, role.Longest)
	}
	return longest, nil
}

// grant computes what a dossier with a complete quorum gives. The chain is As the request's sign-in.
func (d CheckedDossier) grant(c policy.Chain, certificates []statement.Proof) (Grant, error) {
	from := max(d.Request.EarliestStart(), d.filledAt())
	until := from.Add(min(d.Request.Duration, d.duration, d.longest))
	entries, last := eligibleAt(c.Current(), d.Request, from)
	earlier, before := eligibleSince(c, d.Request, from)
	signInsEnd := d.signInsEnd(d.Request)
	until = min(until, last, before, signInsEnd)
	switch {
	case len(entries) == 0:
		return Grant{}, Refuse(Missing, "not-eligible-then", d.Request.Person, d.Request.Role, from)
	case len(d.hosts) == 0 && !d.allHosts && d.Role.Admin == "":
		return Grant{}, Refuse(Denied, "approvals-leave-no-host", d.Request.Stem().Request())
	case signInsEnd <= from:
		return Grant{}, Refuse(Expired, "sign-in-ends-first", d.Request.Stem().Request(), from, signInsEnd)
	case until <= from:
		return Grant{}, Refuse(Denied, "window-empty", d.Request.Stem().Request())
	}
	doc := c.Current()
	holder, _ := doc.Entry(d.Request.Person)
	g := Grant{
		ID: d.Request.Stem().Grant(), Stem: d.Request.Stem(), Request: d.Request.Hash,
		Person: d.Request.Person, Account: holder.Account, Role: d.Request.Role,
		Hosts: d.hosts, From: from, Until: until, Keys: slices.Clone(d.Request.Keys),
		Accounts: d.Role.Accounts, Sudo: d.Role.Sudo, Groups: d.Role.Groups, RootEquivalent: d.Role.RootEquivalent,
		Permit: append([]policy.Permission(nil), d.Role.Permit...), Offline: d.Role.Offline, Reach: d.Role.Hosts,
		Eligible: unlessUnlimited(entries), Earlier: earlier, Extends: GrantID(d.Request.Extends),
		Alarm: d.NeedsNoApproval(), Newest: max(d.Request.Created, d.newest), Expires: doc.Expires,
		Asked: d.Request.Created, SudoFrom: d.Role.SudoFrom, Labels: d.Request.Labels,
		SignIn: d.Request.SignedIn.Among(d.Role.AskerNames()), OwnAccount: d.Role.OwnAccount, Record: d.Role.Record,
		Admin: d.Role.Admin,
	}
	if len(certificates) > MaxCertificates {
		return Grant{}, Refuse(Denied, "certificates-too-many", g.ID, len(certificates), MaxCertificates)
	}
	for _, p := range certificates {
		if err := g.addKey(c, d.Request, p); err != nil {
			return Grant{}, err
		}
	}
	return g, nil
}

// addKey adds a key that the holder wants certified too.
func (g *Grant) addKey(c policy.Chain, a SignedRequest, p statement.Proof) error {
	body, o, err := OpenStatement[statement.Certificate](c, p)
	if err != nil {
		return err
	}
	if err := checkCertificateSigner(c.Current(), a, o); err != nil {
		return err
	}
	switch {
	case g.Admin != "":
		return Refuse(Denied, "certificate-for-admin", g.ID, g.Role)
	case body.Person != g.Person:
		return Refuse(Denied, "certificate-of-another", body.Person, g.ID, g.Person)
	case body.Grant != string(g.ID):
		return Refuse(Denied, "certificate-misplaced", body.Grant, g.ID)
	case body.Created >= g.Until:
		return Refuse(Expired, "grant-lapsed", g.ID, g.Until, g.Role)
	}
	if err := policy.CheckKeyOwner(c.Current(), g.Person, body.Key); err != nil {
		return err
	}
	if at, held := slices.BinarySearch(g.Keys, body.Key); !held {
		g.Keys = slices.Insert(g.Keys, at, body.Key)
	}
	g.Newest = max(g.Newest, body.Created)
	return nil
}

// MaxCertificates is how many certificate statements one dossier may hold.
const MaxCertificates = 32
