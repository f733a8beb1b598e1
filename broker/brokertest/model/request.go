package model

import (
	"cmp"
	"regexp"
	"slices"
	"unicode/utf8"
)

// request is a request message that has passed checkRequest, with its role and signer under the newest revision.
type request struct {
	*message
	policy *Policy
	role   Role
	by     actor
	active bool // the requester is in the role's "active" list for these hosts, and so needs no approval
}

// earliestStart returns the request's scheduled start or its creation time, whichever is later. A late approval can
// delay the window further.
func (m *message) earliestStart() Time { return max(m.Created, m.At) }

func (c Chain) checkRequest(m *message, published Published) (request, Reason) {
	if why := c.checkHeader(m, "request"); why != OK {
		return request{}, why
	}
	by, why := c.identify(m, published)
	if why != OK {
		return request{}, why
	}

	for _, p := range c[m.Policy.Revision-1:] {
		if _, exists := p.Roles[m.Role]; !exists {
			return request{}, UnknownRole // a role that was removed and added again counts as a different role
		}
	}

	p := c.Newest()
	r := request{message: m, policy: p, role: p.Roles[m.Role], by: by}
	r.active = r.isActiveUnder(p)
	return r, cmp.Or(r.checkContent(), r.checkCommand(), r.checkSigner())
}

func (r request) checkContent() Reason {
	_, listedUser := r.policy.People[r.Person]
	switch {
	case r.Admin != r.role.Admin, len(r.Labels) > 0 && !r.role.ByLabel:
		return WrongScope
	case r.Admin != "" && len(r.Hosts)+len(r.Labels)+len(r.Keys) > 0:
		return WrongScope
	case r.role.OwnAccount != "" && !r.by.listed && (listedUser || r.by.account == ""):
		return NoOwnAccount
	case r.by.account == "" && (len(r.role.Groups) > 0 || (len(r.role.Sudo) > 0 && r.role.SudoFrom == "")):
		return NoOwnAccount
	case !all(r.Keys, r.mayCertify):
		return ForeignKey
	case utf8.RuneCountInString(r.Reason) < r.role.ReasonLeast:
		return ReasonOrTicket
	}

	if r.role.Ticket != "" {
		if fits, _ := regexp.MatchString("^(?:"+r.role.Ticket+")$", r.Ticket); !fits || r.Ticket == "" {
			return ReasonOrTicket
		}
	}
	return OK
}

// mayCertify reports whether the requester may get a certificate for a key. Any key is allowed, unless the policy lists
// it for another user.
func (r request) mayCertify(key string) bool {
	owner := r.policy.ownerOf(key)
	return owner == "" || owner == r.Person
}

// checkSigner checks the requester's key and SSO session.
func (r request) checkSigner() Reason {
	if r.needsTouch() && !(r.by.listed && r.signature.shows("security-key-touch")) {
		return MissingTouch
	}
	at := r.Created
	if r.role.needsNoApproval() {
		// Require the SSO login to be recent when the grant starts, and not just at the request's creation time. The
		// requester could backdate that time, and this role has no approver who would notice.
		at = r.earliestStart()
	}
	return r.role.checkMFA(r.factor(), r.by, r.signature, at)
}

// factor returns the MFA that the requester needs.
func (r request) factor() string {
	if r.active {
		return ""
	}
	return r.role.Factors.Ask
}

// needsTouch reports whether the request must be signed by touching a security key. That is the default for roles
// without approval, where a stolen key file would otherwise be enough to get access.
func (r request) needsTouch() bool {
	return r.role.needsNoApproval() && !r.role.PlainKey && r.role.Factors.Ask != "sign-in" && !r.active && !r.by.machine
}

func (r Role) needsNoApproval() bool { return r.Approvals.None || r.Emergency }

// checkMFA checks that a requester or an approver meets the role's SSO and MFA requirements. A TOTP requirement always
// passes, because only brokers can check codes. A security key counts only if the policy lists it, because software can
// imitate one.
func (r Role) checkMFA(factor string, a actor, s Signature, at Time) Reason {
	switch {
	case r.SignIn != "" && a.issuer != r.SignIn && !a.machine:
		return MissingSSO
	case factor == "security-key" && !(a.listed && s.shows(factor)):
		return MissingMFA
	case factor == "sign-in" && (!a.passedMFA || (r.Factors.Fresh != 0 && at-a.authenticated > r.Factors.Fresh)):
		return MissingMFA
	}
	return OK
}

// eligibilities returns all entries of the role's eligible list, with or without limits.
func (r Role) eligibilities() []Eligibility {
	entries := slices.Clone(r.Dated)
	for _, name := range r.Eligible {
		entries = append(entries, Eligibility{Who: name})
	}
	return entries
}

func (e Eligibility) end() Time { return cmp.Or(e.Until, never) }

// validFor returns the eligibility entries that apply to the actor, directly or through a group, and whose dates
// include the given time.
func (p *Policy) validFor(a actor, at Time, entries []Eligibility) []Eligibility {
	return filter(entries, func(e Eligibility) bool { return p.isAmong(a, e.Who) && e.From <= at && at < e.end() })
}

// isActiveUnder reports whether the request needs no approval under revision p, because the requester is in the role's
// "active" list. The requester's entries in that list must together cover every requested host, and be valid at the
// request's earliest start.
func (r request) isActiveUnder(p *Policy) bool {
	var hosts []string
	for _, e := range p.validFor(r.by, r.earliestStart(), p.Roles[r.Role].Active) {
		if e.Hosts == nil {
			return true
		}
		hosts = append(hosts, e.Hosts.Names...)
	}
	return len(r.Hosts) > 0 && subset(r.Hosts, hosts)
}

// GivesRootAlone reports whether a listed user could start a root session on a host at that time, without anybody's
// approval. Emergency roles do not count, because each use is reviewed.
func (p *Policy) GivesRootAlone(user string, h Host, at Time) bool {
	for _, role := range p.Roles {
		entries := role.Active
		if role.Approvals.None {
			entries = slices.Concat(entries, role.eligibilities())
		}
		isRoot := slices.Contains(role.Accounts, "root") ||
			slices.ContainsFunc(role.Sudo, func(r SudoRule) bool { return r.As == "root" && slices.Contains(r.Commands, "ALL") })
		_, isListed := p.People[user]
		for _, e := range p.validFor(actor{name: user, listed: isListed}, at, entries) {
			if isRoot && p.selects(role.Hosts, h) && (e.Hosts == nil || p.selects(*e.Hosts, h)) {
				return true
			}
		}
	}
	return false
}

// eligibleUntil returns when the requester stops being eligible for the role, according to revision p. It returns zero
// if they are not eligible at the given start time. If h is not nil, only eligibility for that host counts.
func (r request) eligibleUntil(p *Policy, from Time, h *Host) (until Time) {
	role := p.Roles[r.Role]
	entries := role.Active
	if !r.isActiveUnder(p) {
		entries = slices.Concat(entries, role.eligibilities())
	}
	for _, e := range p.validFor(r.by, from, entries) {
		if h == nil || e.Hosts == nil || r.policy.selects(*e.Hosts, *h) {
			until = max(until, e.end())
		}
	}
	return until
}
