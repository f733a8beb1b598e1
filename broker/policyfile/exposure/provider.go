package exposure

import (
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

// Provider is what a compromised identity provider could do to one role. It can make up any number of users and claim
// that they used MFA, but it has no key that the policy lists for a user.
type Provider struct {
	policy.Exposure `json:",embed"`

	ApprovesAll bool `json:"approves_all,omitzero"` // could give every approval that a request needs
	Reviews     bool `json:"reviews,omitzero"`      // could review emergency grants as an approver
	LocksOut    bool `json:"locks_out,omitzero"`    // could lock out listed users who need SSO for the role
	FakesMFA    bool `json:"fakes_mfa,omitzero"`    // could help the thief of a listed user's key to pass MFA
}

// issuers is the set of identity providers whose tokens one attacker can sign.
type issuers []statement.IssuerName

// SharingKeys returns the other identity providers that have a signing key or key URL in common with the given
// provider, sorted. Whoever compromises this provider can forge their tokens too.
func (a Analysis) SharingKeys(name statement.IssuerName) (others []statement.IssuerName) {
	own := a.doc.Issuers[name]
	isOwn := func(key idtoken.Key) bool {
		return slices.ContainsFunc(own.Keys, func(k idtoken.Key) bool { return k.Public == key.Public })
	}
	for _, other := range a.issuerNames() {
		i := a.doc.Issuers[other]
		if other != name && ((own.KeysURL != "" && i.KeysURL == own.KeysURL) || slices.ContainsFunc(i.Keys, isOwn)) {
			others = append(others, other)
		}
	}
	return others
}

func (a Analysis) issuerNames() []statement.IssuerName {
	return lists.SortedKeys(a.doc.Issuers)
}

func (a Analysis) controlledWith(name statement.IssuerName) issuers {
	return append(a.SharingKeys(name), name)
}

// among filters names down to the SSO groups and workload identities that belong to the compromised providers.
func (held issuers) among(doc *policy.Document, names []policy.Name) []policy.Name {
	return lists.Keep(names, func(n policy.Name) bool {
		return slices.Contains(held, doc.IssuerOf(n))
	})
}

// Providers returns what each identity provider could do to a role if compromised. It omits providers that could do
// nothing, unless the role depends on them.
func (a Analysis) Providers(name statement.RoleName) map[statement.IssuerName]Provider {
	r := a.role(name)
	depends := a.doc.Exposure(name)
	all := map[statement.IssuerName]Provider{}
	if len(depends) == 0 {
		return all
	}

	waits := longestWait(r.allRequesters())
	for issuer := range a.doc.Issuers {
		p := r.exposureTo(a.controlledWith(issuer), waits)
		if _, isNamed := depends[issuer]; isNamed || p != (Provider{}) {
			all[issuer] = p
		}
	}
	return all
}

// RequestsAs returns the SSO groups and workload identities that a compromised identity provider could impersonate in
// order to request a role.
func (a Analysis) RequestsAs(name statement.RoleName, issuer statement.IssuerName) []policy.Name {
	r := a.role(name)
	return a.controlledWith(issuer).among(a.doc, slices.Concat(r.requesters, r.active))
}

// exposureTo returns what an attacker who controls the given identity providers could do to the role. The argument
// "waits" is the longest that a request for the role can stay pending. Fallback approvers count only if they may
// approve within that time.
func (r role) exposureTo(held issuers, waits statement.Seconds) (p Provider) {
	p.Opens = r.opensFor(held)
	p.Asks = p.Opens || len(r.requestersOf(held)) > 0
	p.Reviews = r.Emergency && len(held.among(r.doc, r.ApproverNames())) > 0

	dependsOn := func(names []policy.Name, d demand) {
		usesHeld := func(person statement.Person) bool {
			return slices.ContainsFunc(r.issuersFor(person, d), func(i statement.IssuerName) bool {
				return slices.Contains(held, i)
			})
		}
		if d.needsSSO() && len(r.doc.FindMembers(names, 1, usesHeld)) > 0 {
			p.LocksOut = true
			p.FakesMFA = p.FakesMFA || d.ssoWithMFA
		}
	}
	dependsOn(r.requesters, r.demandOfRequesters())
	dependsOn(r.active, r.demandOfActive())

	if parts := r.Quorum(); len(parts) > 0 && waits > 0 {
		left := len(r.partsBeyond(held, waits))
		p.Approves = left < len(parts)
		p.ApprovesAll = left == 0
		dependsOn(r.approversOf(waits, parts...), r.demandOfApprovers())
	}
	return p
}

// opensFor reports whether an attacker who controls the given identity providers could obtain the role without anyone's
// help.
func (r role) opensFor(held issuers) bool {
	own := r.requestersOf(held)
	return len(held.among(r.doc, r.active)) > 0 || (len(own) > 0 && len(r.partsBeyond(held, longestWait(own))) == 0)
}

func (r role) requestersOf(held issuers) []requester {
	return slices.DeleteFunc(r.providedRequesters(), func(of requester) bool {
		return !slices.Contains(held, r.doc.IssuerOf(of.name))
	})
}

// partsBeyond returns the parts of the quorum for which an attacker who controls the given identity providers could not
// forge approvals. Fallback approvers count if a request of the given age has waited long enough for them.
func (r role) partsBeyond(held issuers, age statement.Seconds) []policy.Part {
	return slices.DeleteFunc(r.Quorum(), func(part policy.Part) bool {
		return len(held.among(r.doc, r.approversOf(age, part))) > 0
	})
}

// Auditor describes how a compromised identity provider could get an auditor's rights without anyone's help.
type Auditor struct {
	Issuer statement.IssuerName `json:"issuer"`
	Groups []policy.Name        `json:"groups,omitempty"` // the provider's groups that the policy lists as auditors
	Roles  []statement.RoleName `json:"roles,omitempty"`  // admin roles that the provider could obtain
}

// Auditors returns the identity providers that could get an auditor's rights if they were compromised, sorted by name.
func (a Analysis) Auditors() (all []Auditor) {
	for _, issuer := range a.issuerNames() {
		held := a.controlledWith(issuer)
		one := Auditor{Issuer: issuer, Groups: held.among(a.doc, a.doc.AuditorGroups)}
		for _, name := range a.roleNames() {
			if a.doc.Roles[name].Admin == statement.Auditor && a.Providers(name)[issuer].Opens {
				one.Roles = append(one.Roles, name)
			}
		}
		if len(one.Groups)+len(one.Roles) > 0 {
			all = append(all, one)
		}
	}
	return all
}

// Pool is a pool in which a compromised identity provider could enrol its own machines.
type Pool struct {
	Pool   statement.PoolName   `json:"pool"`
	Issuer statement.IssuerName `json:"issuer"`
	// Roles lists the roles that cover the pool. Their users could end up connecting to the attacker's machine.
	Roles []statement.RoleName `json:"roles"`
}

// Pools returns the pools in which a compromised identity provider could enrol its own machines, sorted by pool and
// then by provider.
func (a Analysis) Pools() (all []Pool) {
	for _, name := range lists.SortedKeys(a.doc.Pools) {
		pool := a.doc.Pools[name]
		for _, issuer := range a.issuerNames() {
			if slices.Contains(a.controlledWith(issuer), a.doc.IssuerOf(policy.Name(pool.By))) {
				all = append(all, Pool{name, issuer, a.rolesReaching(pool)})
			}
		}
	}
	return all
}

func (a Analysis) rolesReaching(pool policy.Pool) []statement.RoleName {
	inPool := func(host statement.HostName) bool { return pool.Names.Matches(string(host)) }
	return slices.DeleteFunc(a.roleNames(), func(name statement.RoleName) bool {
		hosts := a.doc.Roles[name].Hosts
		return !slices.ContainsFunc(hosts.Names, inPool) && !hosts.Selects("", pool.Labels)
	})
}
