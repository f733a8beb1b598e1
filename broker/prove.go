package broker

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken/claims"
	"pim-ssh/broker/statement"
)

// Prove verifies a grant proof (a signed request with its approvals) under the current policy, and returns the grant. A
// broker cannot forge a proof, because it holds none of the users' keys. Prove checks everything that does not depend
// on the host or the current time:
//
//   - Every signature is valid, and the requester's and approvers' keys belong to them (Identify).
//   - The requester is eligible, and the request meets the role's requirements.
//   - A quorum of distinct, current approvers approved exactly this request. The requester is never one of them.
//   - The proof contains no denial, and is not marked as ended. However, a broker could leave out a denial or
//     that mark.
//
// Prove computes the grant's hosts, keys and window from the signed messages. If a message names a newer policy
// revision than c has, the error's kind is Unavailable: fetch that revision and try again.
//
// If the request or a valid approval was signed in an SSO session, the grant ends no later than that session. A later
// message or policy revision can only shorten the grant, with one exception. If there were more approvals than needed
// and one becomes invalid, the window is computed from the remaining approvals, and may then end later.
//
// Prove is the only function that makes a Grant. Hosts call it for each grant proof, brokers before a grant opens, and
// auditors when they replay the audit log. Grant.On and Grant.LiveOn then check the host and the clock.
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

// SignedRequest is a verified request: its signature is valid, and the signing key belongs to the requester.
type SignedRequest struct {
	statement.Request
	Hash     statement.Hash
	Signer   statement.Signer
	SignedIn *policy.SignIn // the requester's SSO login; nil if the request has no token
}

// Stem returns the part of the ID that the request and its grant have in common, after the prefix "r-" or "g-".
func (req SignedRequest) Stem() Stem { return StemOf(req.Hash) }

// CheckedDossier is a grant proof that breaks no rule. Its quorum may still be incomplete.
type CheckedDossier struct {
	Tally
	Request SignedRequest
	Role    policy.Role
	longest statement.Seconds // the role's lowest duration limit in any revision since the request
}

// CheckDossier is the first half of Prove: it verifies the request and the decisions, but accepts an incomplete quorum.
// Brokers use it to find out what a pending request still needs. Its result gives no access.
func CheckDossier(c policy.Chain, d Dossier) (CheckedDossier, error) {
	// Remove any SSO login that the caller applied with Chain.As. The request and each approval must be authenticated
	// by their own SSO tokens, so a login from some other message must not count.
	c = c.As(nil)
	if d.Ended != nil {
		return CheckedDossier{}, Refuse(Denied, "request-ended", d.Stem().Request(), d.Ended.How, d.Ended.At)
	}

	req, err := openRequest(c, d.Request)
	if err != nil {
		return CheckedDossier{}, err
	}
	if len(d.Decisions) > MaxDecisions {
		return CheckedDossier{}, Refuse(Invalid, "decisions-too-many", req.Stem().Request(), len(d.Decisions), MaxDecisions)
	}

	role, err := CheckEligible(c.Current(), req)
	if err != nil {
		return CheckedDossier{}, err
	}
	longest, err := longestSince(c, req)
	if err != nil {
		return CheckedDossier{}, err
	}
	if err := checkRoleRequirements(c.Current().As(req.SignedIn), role, req); err != nil {
		return CheckedDossier{}, err
	}

	t, err := tallyDecisions(c, req, role, d.Decisions)
	if err != nil {
		return CheckedDossier{}, err
	}
	return CheckedDossier{Tally: t, Request: req, Role: role, longest: longest}, nil
}

// MaxDecisions limits the decisions in a grant proof, so that even a hostile one is verified in bounded time.
const MaxDecisions = 1000

// OpenStatement decodes a signed message of B's kind, and checks its signatures, deployment and policy revision. It
// does not check whose key signed it: Identify and CheckSigner do.
func OpenStatement[B statement.Body](c policy.Chain, p statement.Proof) (B, statement.Opened, error) {
	body, o, err := statement.OpenAs[B](p)
	if other, ok := err.(statement.OtherKindError); ok {
		return body, o, Refuse(Invalid, "statement-misplaced", other.Got)
	}
	if err != nil {
		return body, o, Refuse(Invalid, "statement-unsound", err)
	}
	return body, o, CheckHead(c, body.Header())
}

// CheckHead refuses a message that is for another deployment, or that names a policy revision that c does not have.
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

// CheckSigner refuses a message unless the policy lists its key for the user whom it names. Unlike Identify, it does
// not accept an SSO token instead.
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

// CheckEligible returns the requested role, or an error if this policy does not let the user request it. A user may be
// eligible only for certain dates or hosts, which is not checked here. Prove and Grant.LiveOn check that once the
// grant's start and end are known.
func CheckEligible(doc *policy.Document, req SignedRequest) (policy.Role, error) {
	role, known := doc.Roles[req.Role]
	if !known {
		return role, Refuse(Missing, "role-missing", req.Role)
	}
	if !doc.As(req.SignedIn).Eligible(req.Person, req.Role) {
		return role, Refuse(Missing, "not-eligible", req.Person, req.Role)
	}

	if req.Admin != role.Admin {
		return role, Refuse(Denied, "admin-role-mismatch", req.Role)
	}
	if len(req.Labels) > 0 && !role.ByLabel {
		return role, Refuse(Denied, "labels-not-allowed", req.Role)
	}
	if req.IsCommand() && !slices.Contains(role.Accounts, req.Command.Account) {
		return role, Refuse(Denied, "command-account-other", req.Role, req.Command.Account)
	}
	if role.CommandsOnly && !req.IsCommand() {
		return role, Refuse(Denied, "command-required", req.Role)
	}
	if err := checkOwnAccount(doc, role, req); err != nil {
		return role, err
	}
	return role, policy.CheckKeyOwner(doc, req.Person, req.Keys...)
}

// longestSince returns the maximum duration of a grant for this request. That is the lowest limit that the role has had
// in any revision since the request was signed. Raising the limit later therefore cannot lengthen a grant that users
// have already signed.
func longestSince(c policy.Chain, req SignedRequest) (statement.Seconds, error) {
	longest := c.Current().Roles[req.Role].Longest
	for _, span := range c.Spans(req.Policy.Revision, policy.TopicRole(req.Role)) {
		doc, _ := c.At(span.Last)
		role, known := doc.Roles[req.Role]
		if !known {
			return 0, Refuse(Denied, "role-new", span.First, req.Role)
		}
		longest = min(longest, role.Longest)
	}
	return longest, nil
}

// grant builds the Grant for a request that has enough approvals. The chain c must include the requester's SSO login,
// as in c.As(d.Request.SignedIn).
func (d CheckedDossier) grant(c policy.Chain, certificates []statement.Proof) (Grant, error) {
	doc := c.Current()
	req := d.Request
	role := d.Role
	if req.IsCommand() {
		role = role.ForCommand(req.Command.Account)
	}
	stem := req.Stem()

	// Compute the grant's start and end from the times in the signed messages, never from a clock. A broker therefore
	// cannot shift the grant by delivering the proof late.
	from := max(req.EarliestStart(), d.filledAt())
	duration := min(req.Duration, d.duration, d.longest)
	eligibilities, eligibleUntil := eligibleAt(doc, req, from)
	earlier, earlierUntil := eligibleSince(c, req, from)
	ssoUntil := d.firstSSOExpiry(req)
	until := min(from.Add(duration), eligibleUntil, earlierUntil, ssoUntil)

	noHostLeft := len(d.hosts) == 0 && !d.allHosts
	switch {
	case len(eligibilities) == 0:
		return Grant{}, Refuse(Missing, "not-eligible-then", req.Person, req.Role, from)
	case noHostLeft && role.Admin == "":
		return Grant{}, Refuse(Denied, "approvals-leave-no-host", stem.Request())
	case ssoUntil <= from:
		return Grant{}, Refuse(Expired, "sign-in-ends-first", stem.Request(), from, ssoUntil)
	case until <= from:
		return Grant{}, Refuse(Denied, "window-empty", stem.Request())
	}

	holder, _ := doc.Entry(req.Person)
	g := Grant{
		// These fields come from the signed request.
		ID:      stem.Grant(),
		Stem:    stem,
		Request: req.Hash,
		Person:  req.Person,
		Role:    req.Role,
		Labels:  req.Labels,
		Keys:    slices.Clone(req.Keys),
		Extends: GrantID(req.Extends),
		Command: req.Command.Text,
		Asked:   req.Created,
		SignIn:  req.SignedIn.Among(role.AskerNames()),

		// These fields are computed from the request, its approvals and the policy.
		Account:  holder.Account,
		Hosts:    d.hosts,
		From:     from,
		Until:    until,
		Eligible: unlessUnlimited(eligibilities),
		Earlier:  earlier,
		Alarm:    d.NeedsNoApproval(),
		Newest:   max(req.Created, d.newest),

		// These fields come from the current policy.
		Accounts:       role.Accounts,
		OwnAccount:     role.OwnAccount,
		Sudo:           role.Sudo,
		SudoFrom:       role.SudoFrom,
		Groups:         role.Groups,
		RootEquivalent: role.RootEquivalent,
		Permit:         append([]policy.Permission(nil), role.Permit...),
		Offline:        role.Offline,
		Reach:          role.Hosts,
		Record:         role.Record,
		Admin:          role.Admin,
		Expires:        doc.Expires,
	}

	if len(certificates) > MaxCertificates {
		return Grant{}, Refuse(Denied, "certificates-too-many", g.ID, len(certificates), MaxCertificates)
	}
	for _, p := range certificates {
		if err := g.addKey(c, req, p); err != nil {
			return Grant{}, err
		}
	}
	return g, nil
}

// addKey adds another SSH key to the grant, after verifying the holder's signed message that asks for it. Hosts accept
// certificates only for the keys in g.Keys, so a broker cannot log in by issuing a certificate for a key of its own.
func (g *Grant) addKey(c policy.Chain, req SignedRequest, p statement.Proof) error {
	body, o, err := OpenStatement[statement.Certificate](c, p)
	if err != nil {
		return err
	}
	if err := checkCertificateSigner(c.Current(), req, o); err != nil {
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

// MaxCertificates is the maximum number of signed messages in a grant proof that ask for a certificate for another SSH
// key.
const MaxCertificates = 32
