package policy

import (
	"slices"

	"pim-ssh/broker/statement"
)

// Exposure says what a compromised identity provider could do to a role, besides locking its users out.
type Exposure struct {
	Asks     bool `json:"asks"`     // could request the role as an SSO group member or a workload identity
	Approves bool `json:"approves"` // could give some or all of the approvals that a request needs
	Opens    bool `json:"opens"`    // could obtain a grant without anyone's help
}

// Exposure returns the identity providers that a role depends on, and what each could do if compromised. Check uses it
// to decide which roles need the "trusts" setting, so its results must never change. It ignores dates, hosts, token
// lifetimes, and keys shared between providers; package exposure takes those into account.
func (d *Document) Exposure(name statement.RoleName) map[statement.IssuerName]Exposure {
	role := d.Roles[name]
	all := map[statement.IssuerName]Exposure{}
	for issuer, entry := range d.Issuers {
		isFromIssuer := func(n Name) bool { return d.IssuerOf(n) == issuer }
		isActive := func(e Eligibility) bool { return isFromIssuer(e.Who) }
		needsSSOFactor := role.Factors.Ask == SignInFactor || role.Factors.Approve == SignInFactor
		givesFactor := len(entry.SecondFactor) > 0 && needsSSOFactor
		dependsOnIssuer := role.SignIn == issuer || givesFactor || slices.ContainsFunc(role.Names(), isFromIssuer)
		if !dependsOnIssuer {
			continue
		}

		canRequest := role.Factors.Ask != SecurityKey && slices.ContainsFunc(role.RequesterNames(), isFromIssuer)
		parts := role.Quorum()
		filled := 0
		for _, part := range parts {
			if d.providerFills(issuer, role, part) {
				filled++
			}
		}

		active := slices.ContainsFunc(role.Active, isActive)
		all[issuer] = Exposure{
			Asks:     canRequest || active,
			Approves: filled > 0,
			Opens:    active || (canRequest && filled == len(parts)),
		}
	}
	return all
}

// providerFills reports whether a compromised provider could give all approvals of one part of a role's quorum.
func (d *Document) providerFills(issuer statement.IssuerName, role Role, part Part) bool {
	isFromIssuer := func(n Name) bool { return d.IssuerOf(n) == issuer }
	isFallbackApprover := slices.ContainsFunc(role.Fallback, func(f Fallback) bool {
		return slices.ContainsFunc(f.From, isFromIssuer)
	})
	return role.Factors.Approve != SecurityKey && (isFallbackApprover || slices.ContainsFunc(part.From, isFromIssuer))
}

// IssuerOf returns the identity provider of an SSO group or a workload identity, and "" for any other name.
func (d *Document) IssuerOf(name Name) statement.IssuerName {
	if issuer, inDirectory := name.Issuer(); inDirectory {
		return issuer
	}
	return d.Machines[statement.Person(name)].Issuer
}

// RequesterNames returns the users and groups who are eligible for the role and must meet its requirements for approval
// and MFA. It leaves out those who are only in r.Active, the list of preapproved users.
func (r Role) RequesterNames() []Name {
	names := slices.Clone(r.Eligible)
	for _, e := range r.Dated {
		names = append(names, e.Who)
	}
	return names
}

// AskerNames returns the names of all requesters: RequesterNames and the names in Active.
func (r Role) AskerNames() []Name {
	names := r.RequesterNames()
	for _, e := range r.Active {
		names = append(names, e.Who)
	}
	return names
}

// Names returns everybody who may request the role or approve it.
func (r Role) Names() []Name { return append(r.AskerNames(), r.ApproverNames()...) }
