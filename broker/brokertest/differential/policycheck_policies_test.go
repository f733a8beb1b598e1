package differential

import (
	"maps"
	"math/rand/v2"
	"slices"

	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

// The report is made at generate.Start, and the search runs two days later. All dates lie before the first, between the
// two or long after both, so the search need not try other times.
const (
	searchTime = generate.Start + 2*statement.Time(statement.Day)
	inThePast  = generate.Start - 1
	tomorrow   = generate.Start + statement.Time(statement.Day)
	nextMonth  = generate.Start + 30*statement.Time(statement.Day)
)

// exposedPolicy replaces the users and roles of a generated policy by a few that depend heavily on identity providers,
// passkeys and operators, so that a search can try every signer.
func exposedPolicy(r *rand.Rand, doc *policy.Document) {
	exposedUsers(r, doc)
	for _, name := range slices.Sorted(maps.Keys(doc.Issuers)) {
		issuer := doc.Issuers[name]
		signer := string(name)
		if name != "corp" && generate.Chance(r, 15) {
			signer = "corp"
		}
		if name == "partner" && generate.Chance(r, 30) {
			issuer.SecondFactor = nil
		}
		issuer.KeysURL = ""
		issuer.Keys = []idtoken.Key{generate.Provider(signer).Public}
		doc.Issuers[name] = issuer
	}
	if generate.Chance(r, 40) {
		doc.Machines["deploy-job"] = policy.Machine{Issuer: "corp", Claims: map[string]string{"job": "1"},
			Lasts: anHour}
	}
	doc.Roles = map[statement.RoleName]policy.Role{}
	for _, name := range []statement.RoleName{"first", "second"} {
		for isValid := false; !isValid; {
			doc.Roles[name] = exposedRole(r, doc)
			editRole(doc, name, func(role *policy.Role) { role.Trusts = slices.Sorted(maps.Keys(doc.Issuers)) })
			isValid = new(doc.Sorted()).Check() == nil
		}
	}
}

func exposedUsers(r *rand.Rand, doc *policy.Document) {
	doc.People = map[statement.Person]policy.PersonEntry{}
	atPartner := generate.Pick(r, nil, []string{"alice"}, []string{"alice", "bob", "carol", "dave", "erin", "frank"})
	for _, name := range []string{"alice", "bob", "carol", "dave", "erin", "frank"} {
		plain := generate.PlainKey(name).Public
		security := generate.SecurityKey(name).Public
		user := policy.PersonEntry{Account: statement.Account(name),
			Keys:     []statement.Key{generate.Pick(r, plain, security)},
			Subjects: map[statement.IssuerName]string{"corp": "id-" + name, "partner": ""}}
		if name == "dave" {
			user.Keys = []statement.Key{plain, security}
		}
		if generate.Chance(r, 50) {
			user.Passkeys = []statement.Key{generate.Passkey(name).Public}
		}
		if slices.Contains(atPartner, name) {
			user.Subjects["partner"] = "p-" + name
		}
		doc.People[statement.Person(name)] = user
	}
	doc.Groups = map[policy.GroupName][]statement.Person{"approvers": {"bob", "carol", "frank"}}
	doc.Auditors = []statement.Person{"frank"}
	doc.Operators = []statement.Person{generate.Pick[statement.Person](r, "alice", "bob", "erin"), "dave"}
	doc.Stewards.People = []statement.Person{"dave"}
	doc.Stewards.Threshold = 1
	if generate.Chance(r, 50) {
		doc.Stewards.People = []statement.Person{"bob", "dave"}
		doc.Stewards.Threshold = 2
		if !doc.HasSecurityKey("bob") {
			doc.Stewards.SecondFactor = policy.NoFactor
		}
	}
	if generate.Chance(r, 30) {
		doc.Breakglass = nil
		doc.Stewards.Delay = 0
	}
}

// exposedRole returns a random role, which may be invalid. Nobody is both eligible and active in it.
func exposedRole(r *rand.Rand, doc *policy.Document) policy.Role {
	type names = []policy.Name
	role := policy.Role{Longest: anHour, Default: anHour, Pending: statement.Day}
	if generate.Chance(r, 25) {
		role.Admin = generate.Pick(r, statement.Operator, statement.Operator, statement.Auditor)
	} else {
		role.Hosts = generate.Pick(r, append(limitedHosts(), policy.Selector{Any: true})...)
		role.Accounts = []statement.Account{"deploy"}
		role.Offline.Mode = policy.OfflineWindow
	}
	limited := func(who policy.Name) []policy.Eligibility {
		e := policy.Eligibility{Who: who, From: generate.Pick(r, 0, 0, tomorrow),
			Until: generate.Pick(r, 0, 0, inThePast, nextMonth)}
		if role.Admin == "" && generate.Chance(r, 50) {
			e.Hosts = new(generate.Pick(r, limitedHosts()...))
		}
		return []policy.Eligibility{e}
	}
	role.Eligible = generate.Pick(r, nil, names{"alice"}, names{"bob"}, names{"corp:dev"}, names{"deploy-job"},
		names{"alice", "corp:dev"}, names{"alice", "deploy-job"}, names{"partner:dev"})
	if generate.Chance(r, 30) {
		role.Dated = limited(generate.Pick[policy.Name](r, "alice", "corp:dev", "deploy-job"))
	}
	if generate.Chance(r, 25) {
		role.Active = limited(generate.Pick[policy.Name](r, "erin", "corp:on-call", "test-job"))
	}
	if generate.Chance(r, 15) {
		role.Approvals.None = true
	} else {
		exposedQuorum(r, &role)
	}
	role.PlainKey = role.NeedsNoApproval() && generate.Chance(r, 60)
	factors := []policy.FactorKind{"", "", "", policy.SecurityKey, policy.SignInFactor, policy.SignInFactor}
	role.Factors.Ask = generate.Pick(r, factors...)
	if !role.NeedsNoApproval() && role.Passkeys == 0 {
		role.Factors.Approve = generate.Pick(r, factors...)
	}
	if generate.Chance(r, 15) {
		role.SignIn = "corp"
		if len(doc.Issuers["partner"].SecondFactor) > 0 && generate.Chance(r, 50) {
			role.SignIn = "partner"
		}
	}
	return role
}

func exposedQuorum(r *rand.Rand, role *policy.Role) {
	type names = []policy.Name
	role.Approvals = policy.Approvals{Count: generate.Pick(r, 1, 1, 2),
		From: generate.Pick(r, names{"approvers"}, names{"approvers"}, names{"corp:leads"},
			names{"approvers", "corp:leads"})}
	if generate.Chance(r, 30) {
		role.And = []policy.Part{{Count: 1, From: generate.Pick(r, names{"carol"}, names{"corp:leads"})}}
	}
	if generate.Chance(r, 30) {
		// A token that lasts an hour can be dated so that it outlasts its request by a minute more.
		role.Fallback = []policy.Fallback{{After: generate.Pick(r, anHour+59, anHour+60, 13*anHour),
			From: generate.Pick(r, names{"corp:leads"}, names{"corp:leads"}, names{"dave"})}}
	}
	role.Emergency = generate.Chance(r, 12)
	if !role.Emergency && generate.Chance(r, 45) {
		role.Passkeys = 1 + r.IntN(policy.Slots(role.Quorum()))
	}
}

func limitedHosts() []policy.Selector {
	return []policy.Selector{
		{Names: []statement.HostName{"db1"}}, {Names: []statement.HostName{"vm-1", "web1"}},
		{Names: []statement.HostName{"vm-1"}},
		{Labels: map[string]string{"tier": "db"}}, {Labels: map[string]string{"tier": "web"}},
	}
}

// possibleHosts returns a host for each combination of name and labels that the selectors of an exposedPolicy distinguish.
func possibleHosts() []generate.Host {
	hosts := []generate.Host{{Name: "vm-1", Pool: "vm"}}
	for _, name := range []statement.HostName{"db1", "other1", "web1"} {
		for _, tier := range []string{"db", "web"} {
			hosts = append(hosts, generate.Host{Name: name, Labels: map[string]string{"tier": tier}})
		}
	}
	return hosts
}
