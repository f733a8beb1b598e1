package model

import (
	"cmp"
	"slices"
)

// GrantProof is the set of signed messages that is offered as proof of one grant.
type GrantProof struct {
	Request      Signed
	Decisions    []Signed
	Certificates []Signed
}

// Grant is what a grant proof gives under the newest revision.
type Grant struct {
	ID, Person, Role string
	Account          string // the holder's own account, or ""
	// The requested hosts, less any that approvers excluded. It is empty if labels alone select the hosts, and for
	// admin roles.
	Hosts       []string
	Labels      map[string]string // the labels that the request gives instead of hosts
	From, Until Time              // the window, excluding Until; it can end earlier on a particular host
	Keys        []string          // the keys that may get certificates, sorted
	Admin       string            // "operator", "auditor" or ""
	Extends     string            // the ID of the grant whose sessions continue under this one
	Command     string            // if set, a login may run only this command, and only once for the whole grant
	Input       string            // all that the command may read
	Ways        []Way
	Rights      Role

	request request
	since   Chain // the revisions from the request's to the newest
	newest  Time  // when the newest message in the grant proof was created
}

// Prove checks a grant proof under the newest revision, and returns the grant. It does not consider a particular host
// or time; Grant.On does.
func (c Chain) Prove(p GrantProof, published Published) (Grant, Reason) {
	r, why := c.checkRequest(decode(p.Request), published)
	if why != OK {
		return Grant{}, why
	}

	var decisions []*message
	for _, s := range p.Decisions {
		decisions = append(decisions, decode(s))
	}
	g, why := c.grant(r, decisions, published)
	for _, s := range p.Certificates {
		if why == OK {
			g, why = c.addKey(g, decode(s))
		}
	}
	return g, why
}

// grant computes the hosts and the window from a request and its decisions.
func (c Chain) grant(r request, decisions []*message, published Published) (Grant, Reason) {
	g := Grant{
		ID: r.grantID, Person: r.Person, Role: r.Role, Account: r.by.account, Hosts: r.Hosts, Labels: r.Labels,
		Keys: r.Keys, Admin: r.Admin, Extends: r.Extends, Command: r.Command.Text, Input: r.Command.Input, Rights: r.rights(),
		request: r, since: c[r.Policy.Revision-1:], newest: r.Created,
	}

	duration := r.Duration
	byName := len(r.Labels) == 0 && r.Admin == ""
	for _, d := range decisions {
		if why := c.checkDecision(r, d); why != OK {
			return Grant{}, why
		}
		if d.Hosts != nil && !byName {
			g.Hosts = d.Hosts
			byName = true
		} else if d.Hosts != nil {
			g.Hosts = filter(g.Hosts, func(name string) bool { return slices.Contains(d.Hosts, name) })
		}
		duration = min(duration, cmp.Or(d.Duration, never))
		g.newest = max(g.newest, d.Created)
	}
	for _, p := range g.since {
		// Use the role's lowest limit since the request, so that raising the limit does not lengthen an existing grant.
		duration = min(duration, p.Roles[r.Role].Longest)
	}

	approvals := c.approvals(r, decisions, published)
	approved, seated, complete := r.quorum(approvals)
	g.From = max(r.earliestStart(), approved)
	g.Until = min(g.From+duration, r.by.until, g.eligibleUntil(nil))
	for _, a := range approvals {
		g.Until = min(g.Until, a.by.until)
	}

	switch {
	case g.eligibleUntil(nil) == 0:
		return Grant{}, NotEligible
	case !complete:
		return Grant{}, NoQuorum
	case byName && len(g.Hosts) == 0:
		return Grant{}, WrongScope
	case g.Until <= g.From:
		return Grant{}, EmptyWindow
	}

	g.Ways = g.ways(seated)
	return g, OK
}

// eligibleUntil returns when the holder stops being eligible for the grant's role. It takes the earliest end that any
// revision since the request has set, so that a later revision cannot lengthen the grant.
//
// It returns zero if, under the newest revision, the holder is not eligible when the grant starts.
func (g Grant) eligibleUntil(h *Host) Time {
	until := g.request.eligibleUntil(g.request.policy, g.From, h)
	for _, p := range g.since {
		until = min(until, cmp.Or(g.request.eligibleUntil(p, g.From, h), never))
	}
	return until
}

// addKey checks a message that asks for an SSH certificate for an additional key, and adds that key to the grant.
//
// The grant's holder must sign the message. They may use the key that signed the original request, or any of their keys
// in the policy that meets the role's MFA rules.
func (c Chain) addKey(g Grant, m *message) (Grant, Reason) {
	r := g.request
	if why := c.checkHeader(m, "certificate"); why != OK {
		return Grant{}, why
	}

	sameUnlistedKey := !r.by.listed && m.signature.Key == r.signature.Key
	switch {
	case m.Grant != g.ID || m.Person != g.Person || m.Created >= g.Until || g.Admin != "":
		return Grant{}, WrongCertificate
	case !r.mayCertify(m.Key):
		return Grant{}, ForeignKey
	case sameUnlistedKey:
	case !r.policy.lists(g.Person, m.signature.Key):
		return Grant{}, UnlistedKey
	case r.needsTouch() && !m.signature.shows("security-key-touch"):
		return Grant{}, MissingTouch
	case !m.signature.shows(r.factor()):
		return Grant{}, MissingMFA
	}

	g.Keys = slices.Compact(slices.Sorted(slices.Values(append(slices.Clone(g.Keys), m.Key))))
	g.newest = max(g.newest, m.Created)
	if !slices.Contains(g.Ways, WayFurtherCertificate) {
		g.Ways = append(slices.Clone(g.Ways), WayFurtherCertificate)
	}
	return g, OK
}

// On checks whether the grant allows a login or sudo run to start on the host h at the given time. If so, it returns
// the time at which access to that host ends.
func (g Grant) On(h Host, now Time) (until Time, why Reason) {
	until, why = g.endOn(h)
	switch {
	case why != OK:
		return 0, why
	case now < g.From || now+skew < g.newest:
		return 0, NotYet
	case now >= until:
		return 0, Expired
	case now >= g.request.policy.Expires:
		return 0, PolicyExpired
	}
	return until, OK
}

// endOn says whether the grant covers a host, and when its window ends there.
func (g Grant) endOn(h Host) (Time, Reason) {
	p := g.request.policy
	byName := len(g.Hosts) > 0
	switch {
	case g.Admin != "" || !p.selects(g.Rights.Hosts, h):
		return 0, WrongHost
	case byName && !slices.Contains(g.Hosts, h.Name), len(g.Labels) > 0 && !p.selects(Selector{Labels: g.Labels}, h):
		return 0, WrongHost
	case byName && g.request.Created < h.Admitted:
		return 0, BeforeHost
	case g.request.Created <= h.Restored:
		return 0, BeforeRestore
	case g.eligibleUntil(&h) == 0:
		return 0, NotEligible
	}
	return min(g.Until, g.eligibleUntil(&h)), OK
}

// Use is a login, or a sudo run.
type Use struct {
	Grant   string // the grant that the certificate or the session names; "" for any
	Account string // the account that is logged in to, or that runs sudo
	Key     string // for a login, the certificate's key
	Sudo    bool
	As      string // sudo: the account that the command runs as
	Command string // sudo: the path and the arguments; "" if they are not known
}

// Allows checks the account, the key and the command. Use On for the host and the time.
func (g Grant) Allows(u Use) Reason {
	own := u.Account != "" && u.Account == g.Account
	switch {
	case u.Sudo && (u.Account == "" || u.Account != cmp.Or(g.Rights.SudoFrom, g.Account)):
		return WrongAccount
	case u.Sudo && !slices.ContainsFunc(g.Rights.Sudo, u.matches):
		return WrongCommand
	case u.Sudo:
		return OK
	case !slices.Contains(g.Rights.Accounts, u.Account) && !(own && g.Rights.OwnAccount != ""):
		return WrongAccount
	case !slices.Contains(g.Keys, u.Key):
		return WrongKey
	}
	return OK
}

func (u Use) matches(rule SudoRule) bool {
	isFullRoot := rule.As == "root" && slices.Contains(rule.Commands, "ALL")
	return isFullRoot || (rule.As == u.As &&
		(u.Command == "" || slices.Contains(rule.Commands, "ALL") || slices.Contains(rule.Commands, u.Command)))
}

// JoinsGroup reports whether the grant makes an account a member of a Unix group.
func (g Grant) JoinsGroup(account, group string) bool {
	return account != "" && account == g.Account && slices.Contains(g.Rights.Groups, group)
}

// Permits reports whether a login under the grant may use port-forwarding or agent-forwarding.
func (g Grant) Permits(forwarding string) bool { return slices.Contains(g.Rights.Permit, forwarding) }

// HoldsAdmin reports whether the grant makes its holder an operator or an auditor now.
func (g Grant) HoldsAdmin(admin string, now Time) bool {
	return g.Admin != "" && g.Admin == admin && g.From <= now && now < g.Until
}
