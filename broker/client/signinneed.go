package client

import (
	"slices"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// This file decides which signed messages carry the user's SSO token. A token has two drawbacks: the grant cannot
// outlast the SSO session, and verifiers need the identity provider's keys. So a user whose key is in the policy sends
// the token only when it is needed, for example to prove membership of an SSO group.

// SignInNeed describes the requirements for a new SSO login.
type SignInNeed struct {
	Issuer       statement.IssuerName // "" allows any identity provider
	Fresh        bool                 // the user must authenticate again, even with a session at the provider
	SecondFactor bool
	Left         statement.Seconds // how much time the SSO session should have left
}

// SignInError is wrapped by every refusal that a new SSO login can fix.
type SignInError struct{ Need SignInNeed }

func (*SignInError) Error() string { return "an SSO login is required" }

// LoginCommand returns the command that gives the user an SSO session with the given requirements.
func (c *Client) LoginCommand(need SignInNeed) string {
	command := "pim-ssh login"
	if need.Issuer != "" && len(c.PeoplesIssuers()) > 1 {
		command += " " + string(need.Issuer)
	}
	if need.Fresh {
		command += " --fresh"
	}
	return command
}

// PeoplesIssuers returns the identity providers that users can log in with, sorted.
func (c *Client) PeoplesIssuers() []statement.IssuerName {
	var names []statement.IssuerName
	for name, issuer := range c.chain.Current().Issuers {
		if issuer.Client != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// needSignIn adds a SignInError to a refusal, and a hint with the login command that would fix it.
func (c *Client) needSignIn(refusal *broker.Error, need SignInNeed) error {
	refusal.Hint = c.LoginCommand(need)
	refusal.Err = &SignInError{need}
	return refusal
}

func (c *Client) signInOver(s *policy.SignIn, need SignInNeed) error {
	over := broker.Refuse(broker.Expired, "sign-in-over", s.Person, s.Until)
	if s.Machine {
		over.Hint = "run the job again to get a new token"
		return over
	}
	return c.needSignIn(over, need)
}

// liveSignIn returns the client's SSO session, or an error if it is missing, invalid or expired.
func (c *Client) liveSignIn(need SignInNeed) (*policy.SignIn, error) {
	s := c.SignedIn()
	if s == nil && len(c.PeoplesIssuers()) == 0 && (c.signIn == nil || c.signIn.Machine == "") {
		return nil, c.notListed()
	}
	if c.signIn == nil {
		return nil, c.needSignIn(broker.Refusef(broker.Denied, "", "you are not logged in with SSO"), need)
	}

	if need.Issuer == "" && slices.Contains(c.PeoplesIssuers(), c.signIn.Issuer) {
		need.Issuer = c.signIn.Issuer
	}
	switch {
	case s == nil && c.signIn.Machine != "":
		return nil, c.signIn.err
	case s == nil:
		return nil, c.needSignIn(broker.Refusef(broker.Denied, "", "your SSO session is no longer valid: %v", c.signIn.err), need)
	case c.Clock() >= s.Until:
		return nil, c.signInOver(s, need)
	}
	return s, nil
}

// CheckCanSign returns an error if the client can neither sign nor read, because it has no listed key and no valid SSO
// session.
func (c *Client) CheckCanSign() error {
	if c.SignsByListedKey() {
		return nil
	}
	if c.signIn == nil && c.config.Person != "" && !c.config.Person.FromDirectory() {
		return c.notListed()
	}
	_, err := c.liveSignIn(SignInNeed{})
	return err
}

func (c *Client) notListed() error {
	hint := "ask a steward, or join again"
	if len(c.PeoplesIssuers()) > 0 {
		hint = "pim-ssh login, or " + hint
	}
	if c.Person() == "" {
		return broker.Refusef(broker.Denied, hint, "the policy has no identity provider, and you joined without a "+
			"key that it lists")
	}
	return broker.Refusef(broker.Denied, hint, "the policy no longer lists %s", c.Person())
}

// SignInToAsk returns the SSO session that a request must carry, or nil if a listed key is enough. It returns an error
// if brokers and hosts would refuse the request because of the session.
func (c *Client) SignInToAsk(r statement.Request) (*policy.SignIn, error) {
	r.Person = c.Person()
	byName := c.chain.Current()
	view := c.Policy()
	role := view.Roles[r.Role]
	factor := view.RequestFactor(r)
	demanded := role.SignIn != "" || factor == policy.SignInFactor

	if c.SignsByListedKey() && !demanded && !c.groupsAddTo(r) {
		if !byName.Eligible(r.Person, r.Role) {
			return nil, c.suggestSignIn(role.AskerNames(), broker.Refusef(broker.Missing, "",
				"you are not eligible for %s by name, and you are not logged in with SSO as a member of an eligible group", r.Role))
		}
		return nil, nil
	}

	at := c.Clock()
	if role.NeedsNoApproval() {
		at = max(at, r.At)
	}
	return c.signInForWindow(r, factor, at)
}

// signInForWindow is like signInFor, but also refuses an SSO session that expires before the request's window begins.
func (c *Client) signInForWindow(r statement.Request, factor policy.FactorKind, at statement.Time) (*policy.SignIn, error) {
	left := max(r.At.Sub(c.Clock()), 0) + r.Duration
	s, err := c.signInFor(r.Role, factor, at, left)
	if err != nil || r.At < s.Until {
		return s, err
	}
	late := broker.Refusef(broker.Denied, "try again closer to that time",
		"the window would begin at %s, but your SSO session expires at %s",
		r.At, s.Until)
	if s.Machine || c.Clock().Add(s.Until.Sub(s.At)) <= r.At {
		return nil, late
	}
	return nil, c.needSignIn(late, SignInNeed{Issuer: s.Issuer, Fresh: true, SecondFactor: s.SecondFactor, Left: left})
}

// groupsAddTo reports whether a user who is listed in the policy would gain anything by sending their SSO groups with
// the request. The groups may preapprove the request, or make the user eligible for more hosts or for longer.
func (c *Client) groupsAddTo(r statement.Request) bool {
	byName := c.chain.Current()
	view := c.Policy()
	if view.Preapproved(r) != byName.Preapproved(r) {
		return true
	}

	named := byName.EligibilityOf(r.Person, r.Role)
	from := r.EarliestStart()
	whole := func(e policy.Eligibility) bool {
		return e.Hosts == nil && e.From <= from && (e.Until == 0 || e.Until >= from.Add(r.Duration))
	}
	inGroups := func(e policy.Eligibility) bool { _, is := e.Who.Issuer(); return is }
	role := view.Roles[r.Role]
	member := slices.ContainsFunc(view.EligibilityOf(r.Person, r.Role), inGroups) || c.isAmong(role.Eligible)
	return member && !slices.ContainsFunc(named, whole)
}

// isAmong reports whether the user belongs to any directory group in names.
func (c *Client) isAmong(names []policy.Name) bool {
	s := c.actingSignIn().Among(names)
	return s != nil && len(s.Groups) > 0
}

// suggestSignIn returns the refusal with a hint to log in with SSO, or nil if that would not help. A login may help if
// one of the names is an SSO group, and the user has an account at that group's identity provider but is not logged in
// there.
func (c *Client) suggestSignIn(names []policy.Name, refusal *broker.Error) error {
	s := c.actingSignIn()
	for _, group := range policy.DirectoryGroups(names) {
		issuer, _ := group.Issuer()
		if c.chain.Current().People[c.Person()].Subjects[issuer] != "" && (s == nil || s.Issuer != issuer) {
			return c.needSignIn(refusal, SignInNeed{Issuer: issuer})
		}
	}
	return nil
}

// SignInToDecide returns the SSO session whose token must be sent with the user's approval or denial of r. It returns
// nil if the user's key in the policy is enough. See SignInToAsk for the errors.
func (c *Client) SignInToDecide(r Request, verdict statement.Verdict) (*policy.SignIn, error) {
	me := c.Person()
	age := c.Clock().Sub(r.Created)
	role := c.Policy().Roles[r.Role]
	approves := verdict == statement.Approve
	demanded := approves && (role.SignIn != "" || role.Factors.Approve == policy.SignInFactor)

	if c.SignsByListedKey() && !demanded {
		enough := c.chain.Current().Decides(me, r.Role, age)
		if !approves {
			enough = broker.MayRevoke(c.chain.Current(), me, r.Role)
		} else if len(r.Needs) > 0 {
			// Check that one of the missing approvals can come from this user by name. If the part of the quorum that
			// names the user is already complete, they may still be able to approve as a member of an SSO group. For
			// that they must send their SSO token.
			enough = slices.ContainsFunc(r.Needs, func(n broker.Need) bool { return slices.Contains(n.From, me) })
		}
		if enough || !c.isAmong(role.ApproverNames()) {
			return nil, nil
		}
	}

	if !approves {
		return c.liveSignIn(SignInNeed{})
	}
	return c.signInForWindow(r.Request, role.Factors.Approve, c.Clock())
}

// signInFor returns the client's SSO session if it meets the role's requirements at the given time.
func (c *Client) signInFor(name statement.RoleName, factor policy.FactorKind, at statement.Time,
	left statement.Seconds) (*policy.SignIn, error) {
	role := c.Policy().Roles[name]
	asFactor := factor == policy.SignInFactor
	need := SignInNeed{Issuer: role.SignIn, SecondFactor: asFactor, Fresh: asFactor && role.Factors.Fresh > 0, Left: left}
	if c.SignsByListedKey() && !canMeetDemands(c.Policy(), c.Person(), role, factor) {
		return nil, broker.Refusef(broker.Denied, "if you have an account at the identity provider, ask a steward "+
			"to add its subject to your entry in the policy",
			"role %s requires an SSO login, but the policy does not link %s to a suitable account at the identity provider", name, c.Person())
	}

	s := c.SignedIn()
	if role.SignIn != "" && (s == nil || (!s.Machine && s.Issuer != role.SignIn)) {
		return nil, c.needSignIn(broker.Refuse(broker.Denied, "sign-in-missing", name, role.SignIn), need)
	}
	if asFactor && s == nil {
		return nil, c.needSignIn(broker.Refuse(broker.Denied, "sign-in-without-factor", name), need)
	}

	s, err := c.liveSignIn(need)
	if err != nil || !asFactor {
		return s, err
	}

	need.Issuer = s.Issuer
	need.Fresh = true
	switch fresh := role.Factors.Fresh; {
	case s.Machine:
		return nil, broker.Refusef(broker.Denied, "pim-ssh roles", "role %s requires MFA, which a workload identity "+
			"cannot provide", name)
	case !s.SecondFactor:
		return nil, c.withoutFactor(name, need)
	case fresh > 0 && at > c.Clock().Add(fresh):
		return nil, broker.Refusef(broker.Denied, "make the request closer to that time",
			"role %s requires an SSO login at most %s before the window begins", name, fresh.Std())
	case fresh > 0 && at > s.At.Add(fresh):
		return nil, c.needSignIn(broker.Refuse(broker.Denied, "sign-in-not-fresh", name, fresh.Std(), s.At), need)
	}
	return s, nil
}

// tokenOf returns the SSO token for a message's header. Pass the result of SignInToAsk or SignInToDecide: if that is
// nil, the message needs no token and the result is empty.
func (c *Client) tokenOf(s *policy.SignIn) statement.SignIn {
	if s == nil {
		return statement.SignIn{}
	}
	return c.signIn.SignIn.SignIn
}

// usualSignIn returns the SSO session that messages of this kind carry by default, or nil.
func (c *Client) usualSignIn(kind statement.Kind) *policy.SignIn {
	s := c.actingSignIn()
	byName := c.chain.Current()
	me := c.Person()
	if s == nil || !s.Listed {
		return s
	}

	var approvers, askers []policy.Name
	for name, role := range byName.Roles {
		askers = append(askers, role.AskerNames()...)
		if !slices.Contains(byName.Approvers(name), me) {
			approvers = append(approvers, role.ApproverNames()...)
		}
	}
	audits := (!byName.Auditor(me) && c.isAmong(byName.AuditorGroups)) ||
		(!byName.MayBe(statement.Auditor, me) && c.Policy().MayBe(statement.Auditor, me))

	needed := false
	switch kind {
	case statement.KindSession:
		needed = audits || c.isAmong(approvers) || c.isAmong(askers)
	case statement.KindReview:
		needed = audits || (!byName.Auditor(me) && c.isAmong(approvers))
	case statement.KindEnd:
		needed = !byName.MayBe(statement.Operator, me) && c.isAmong(approvers)
	case statement.KindAcknowledgement:
		needed = audits && !byName.Operator(me)
	}
	if !needed {
		return nil
	}
	return s
}

// CheckListedKey returns an error unless the client signs with a key that the policy lists. The argument "what"
// describes the attempted action, for the error message.
func (c *Client) CheckListedKey(what string) error {
	s := c.actingSignIn()
	if !s.ProvidersWord() {
		return c.CheckCanSign()
	}
	hint := "ask a steward to add your key to the policy, then: pim-ssh login CHAINFILE --no-sso"
	if c.joinedAsListed() {
		hint = "pim-ssh account logout, to sign with your key from the policy again"
	}
	return broker.Refusef(broker.Denied, hint, "%s requires a key that the policy lists, but %s signs with a key "+
		"that only the identity provider %s vouches for",
		what, s.Person, s.Issuer)
}
