package exposure

import (
	"maps"
	"slices"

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

func (a Analysis) roleNames() []statement.RoleName { return slices.Sorted(maps.Keys(a.doc.Roles)) }

// role is a policy.Role together with the users and groups whose eligibility for it can still be used.
type role struct {
	policy.Role
	doc        *policy.Document
	name       statement.RoleName
	requesters []policy.Name // users and groups who need the role's approvals and MFA
	active     []policy.Name // preapproved users and groups, who need neither approval nor MFA
}

func (a Analysis) role(name statement.RoleName) role {
	return a.roleOn(name, policy.Selector{Any: true})
}

// roleOn returns a role as it applies on the selected hosts, ignoring eligibility that is limited to other hosts.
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
	labels := map[string]string{} // an operator may enrol a host with any labels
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

// demand is what a role requires of a listed user's request or approval.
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

// issuersFor returns the issuers at which a listed user can log in to meet a demand for SSO.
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

// requester is somebody who can make a request that needs the role's approvals.
type requester struct {
	name policy.Name
	// The longest that this requester's request can stay pending and still be granted. Fallback approvers may approve
	// only after a request has waited for some time, so this decides which of them count.
	waits statement.Seconds
}

// waitsWith returns the longest that a request can wait for approval before the requester's SSO token expires. That is
// slightly more than the token's lifetime, because the token may be dated up to MaxAhead after the request.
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

// allRequesters returns providedRequesters, and the listed users who can request the role.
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

// approversOf returns who can approve the given parts of the quorum, including the fallback approvers that apply to a
// request of this age.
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

// approvalsFrom returns how many of a quorum's required approvals the given listed users could provide for one
// requester.
func (r role) approvalsFrom(people []statement.Person, parts []policy.Part, of requester) int {
	return policy.Filled(parts, people, func(person statement.Person, part policy.Part) bool {
		return policy.Name(person) != of.name && r.doc.Approves(person, r.name, part, of.waits)
	})
}

// mostApprovalsFrom returns the largest number of the role's required approvals that the given users could provide for
// a single request, whoever the requester is.
func (r role) mostApprovalsFrom(people []statement.Person) (most int) {
	if len(people) == 0 {
		return 0
	}
	parts := r.Quorum()
	for _, of := range r.allRequesters() {
		most = max(most, r.approvalsFrom(people, parts, of))
		if of.waits >= r.Pending && !slices.Contains(people, statement.Person(of.name)) {
			// This requester is the best case: their request can wait for every fallback approver, and they are not one
			// of the approvers themselves.
			break
		}
	}
	return most
}
