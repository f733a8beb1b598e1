package exposure

import (
	"maps"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Analysis answers questions about one policy that passes Check.
type Analysis struct {
	doc *policy.Document
	now statement.Time
}

// Of returns the analysis of a policy from now on: eligibility that has expired does not count, and eligibility that
// begins later does. With a zero time, all eligibility counts.
func Of(doc *policy.Document, now statement.Time) Analysis { return Analysis{doc.As(nil), now} }

func (a Analysis) roleNames() []statement.RoleName { return lists.SortedKeys(a.doc.Roles) }

// role is a policy.Role together with the users and groups who can request it now or in the future.
type role struct {
	policy.Role
	doc        *policy.Document
	name       statement.RoleName
	requesters []policy.Name // eligible users and groups, whose requests are subject to approval and MFA
	active     []policy.Name // preapproved users and groups, who need neither approval nor MFA
}

func (a Analysis) role(name statement.RoleName) role {
	return a.roleOn(name, policy.Selector{Any: true})
}

// roleOn returns the named role, with only the requesters who are eligible on at least one of the given hosts.
func (a Analysis) roleOn(name statement.RoleName, hosts policy.Selector) role {
	r := role{Role: a.doc.Roles[name], doc: a.doc, name: name}
	usable := func(all []policy.Eligibility) (names []policy.Name) {
		for _, e := range all {
			if (e.Until == 0 || e.Until > a.now) && (e.Hosts == nil || a.mayOverlap(r.Hosts, *e.Hosts, hosts)) {
				names = append(names, e.Who)
			}
		}
		return names
	}
	r.requesters = append(usable(r.Dated), r.Eligible...)
	r.active = usable(r.Active)
	return r
}

// mayOverlap reports whether a host could exist that all the selectors select.
func (a Analysis) mayOverlap(all ...policy.Selector) bool {
	var names []statement.HostName
	labels := map[string]string{} // try a host with all selectors' labels; an operator could enrol such a host
	for _, s := range all {
		names = append(names, s.Names...)
		maps.Copy(labels, s.Labels)
	}

	allSelect := func(host statement.HostName, labels map[string]string) bool {
		return !slices.ContainsFunc(all, func(s policy.Selector) bool { return !s.Selects(host, labels) })
	}
	if len(names) == 0 {
		return allSelect("", labels)
	}
	return slices.ContainsFunc(names, func(host statement.HostName) bool {
		pool, _ := a.doc.PoolOf(string(host))
		return allSelect(host, a.doc.LabelsOf(host, pool, labels))
	})
}

// demand describes how a user in the policy must authenticate in order to request or approve a role.
type demand struct {
	securityKey bool
	ssoWithMFA  bool
	ssoAt       statement.IssuerName
}

func (r role) demandOfRequesters() demand {
	factor := r.Factors.Ask
	return demand{factor == policy.SecurityKey || r.NeedsTouch(), factor == policy.SignInFactor, r.SignIn}
}

func (r role) demandOfApprovers() demand {
	factor := r.Factors.Approve
	return demand{factor == policy.SecurityKey, factor == policy.SignInFactor, r.SignIn}
}

func (r role) demandOfActive() demand { return demand{ssoAt: r.SignIn} }

func (d demand) needsSSO() bool { return d.ssoWithMFA || d.ssoAt != "" }

// isMetBy reports whether a user can meet the requirement with only a key from the policy, without an SSO login.
func (d demand) isMetBy(isSecurityKey bool) bool {
	return !d.needsSSO() && (isSecurityKey || !d.securityKey)
}

// issuersFor returns the identity providers through which a user in the policy could meet the requirements d. It
// returns nil if d does not require SSO.
func (r role) issuersFor(person statement.Person, d demand) (issuers []statement.IssuerName) {
	if !d.needsSSO() || (d.securityKey && !r.doc.HasSecurityKey(person)) {
		return nil
	}
	for issuer, subject := range r.doc.People[person].Subjects {
		showsMFA := len(r.doc.Issuers[issuer].SecondFactor) > 0
		if subject != "" && (d.ssoAt == "" || d.ssoAt == issuer) && (showsMFA || !d.ssoWithMFA) {
			issuers = append(issuers, issuer)
		}
	}
	return issuers
}

// requester is a user, SSO group or workload identity that can request the role, and is not preapproved.
type requester struct {
	name policy.Name
	// The longest that this requester's request can stay pending and still be granted. Fallback approvers may approve
	// only after a request has waited for some time, so this decides which of them count.
	waits statement.Seconds
}

// waitsWith takes the length of an SSO session, and returns how long a request can stay pending before that session
// expires. The result is slightly longer than the session. To allow for clock skew, the login may be dated up to
// MaxAhead after the request.
func waitsWith(lasts statement.Seconds) statement.Seconds { return lasts + statement.MaxAhead - 1 }

// providedRequesters returns the directory groups and workload identities that can request the role.
func (r role) providedRequesters() (all []requester) {
	for _, name := range r.requesters {
		if machine, is := r.doc.Machines[statement.Person(name)]; is {
			all = append(all, requester{name, waitsWith(machine.Lasts)})
		} else if issuer, is := name.Issuer(); is {
			all = append(all, requester{name, waitsWith(r.doc.Issuers[issuer].Lasts)})
		}
	}
	return all
}

// allRequesters returns the SSO groups, workload identities and listed users that can request the role.
func (r role) allRequesters() []requester {
	all := r.providedRequesters()
	d := r.demandOfRequesters()
	for _, person := range r.doc.Members(r.requesters) {
		if d.isMetBy(r.doc.HasSecurityKey(person)) {
			all = append(all, requester{policy.Name(person), policy.MaxWindow})
		}
		for _, issuer := range r.issuersFor(person, d) {
			all = append(all, requester{policy.Name(person), waitsWith(r.doc.Issuers[issuer].Lasts)})
		}
	}
	return all
}

// longestWait returns the longest that any of the requesters can wait for approval, or 0 if there are no requesters.
func longestWait(requesters []requester) (waits statement.Seconds) {
	for _, r := range requesters {
		waits = max(waits, r.waits)
	}
	return waits
}

// approversOf returns the users and groups who can approve for the given parts of the quorum. Fallback approvers are
// included if a request of this age has waited long enough for them.
func (r role) approversOf(age statement.Seconds, parts ...policy.Part) (names []policy.Name) {
	for _, part := range parts {
		names = append(names, part.From...)
	}
	for _, fallback := range r.Fallback {
		if fallback.After <= age && len(parts) > 0 {
			names = append(names, fallback.From...)
		}
	}
	return names
}

// approvalsFrom returns how many of the required approvals the given users could give to a request from the given
// requester.
func (r role) approvalsFrom(people []statement.Person, parts []policy.Part, of requester) int {
	return policy.Filled(parts, people, func(person statement.Person, part policy.Part) bool {
		return policy.Name(person) != of.name && r.doc.Approves(person, r.name, part, of.waits)
	})
}

// mostApprovalsFrom returns how many of a request's required approvals the given users could give at most. That depends
// on who makes the request, so it tries each possible requester.
func (r role) mostApprovalsFrom(people []statement.Person) (most int) {
	if len(people) == 0 {
		return 0
	}
	parts := r.Quorum()
	for _, of := range r.allRequesters() {
		most = max(most, r.approvalsFrom(people, parts, of))
		if of.waits >= r.Pending && !slices.Contains(people, statement.Person(of.name)) {
			// No other requester can give a higher count. This request can stay pending until all fallback approvers
			// may approve, and none of the given users is excluded for being the requester.
			break
		}
	}
	return most
}
