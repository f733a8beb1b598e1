package generate

import (
	"maps"
	"math/rand/v2"
	"slices"

	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

// Edit is a change from one revision to the next. It usually leaves the document valid.
type Edit struct {
	Name  string
	Apply func(r *rand.Rand, doc *policy.Document)
}

// Edits are the changes that RandomDraft chooses from.
var Edits = []Edit{
	{"change a role", func(r *rand.Rand, doc *policy.Document) { EditRole(r, doc, Pick(r, sortedKeys(doc.Roles)...)) }},
	{"change many roles", func(r *rand.Rand, doc *policy.Document) {
		for _, name := range some(r, len(doc.Roles)/2, sortedKeys(doc.Roles)...) {
			EditRole(r, doc, name)
		}
	}},
	{"remove a role", func(r *rand.Rand, doc *policy.Document) {
		delete(doc.Roles, Pick(r, sortedKeys(doc.Roles)...))
	}},
	{"add or replace a role", func(r *rand.Rand, doc *policy.Document) {
		isGone := func(way Way) bool { _, has := doc.Roles[statement.RoleName(way)]; return !has }
		addRole(r, doc, Pick(r, prefer(model.AllWays, isGone)...))
	}},
	{"remove a user", removeUser},
	{"add a user", func(r *rand.Rand, doc *policy.Document) {
		user := Pick(r, prefer(Users, func(user statement.Person) bool { return doc.People[user].Account == "" })...)
		doc.People[user] = randomUser(r, user, true)
	}},
	userEdit("remove a key", func(r *rand.Rand, _ string, user *policy.PersonEntry) {
		user.Keys = some(r, max(len(user.Keys)-1, 1), user.Keys...)
	}),
	userEdit("add a key", func(r *rand.Rand, name string, user *policy.PersonEntry) {
		user.Keys = toggle(user.Keys, Pick(r, PlainKey(name+" 2"), SecurityKey(name), SecurityKey(name+" 2")).Public,
			true)
	}),
	userEdit("replace the keys", func(_ *rand.Rand, name string, user *policy.PersonEntry) {
		user.Keys = []statement.Key{PlainKey(name + " 2").Public, SecurityKey(name + " 2").Public}
	}),
	userEdit("add or remove a passkey", func(_ *rand.Rand, name string, user *policy.PersonEntry) {
		user.Passkeys = toggle(user.Passkeys, Passkey(name).Public, len(user.Passkeys) == 0)
	}),
	userEdit("change an account", func(r *rand.Rand, _ string, user *policy.PersonEntry) {
		user.Account = Pick[statement.Account](r, "ops", "zoe")
	}),
	userEdit("change a subject", func(r *rand.Rand, name string, user *policy.PersonEntry) {
		user.Subjects = map[statement.IssuerName]string{"corp": Pick(r, "", "id-zoe", "new-"+name), "partner": ""}
	}),
	{"swap two users' keys", func(r *rand.Rand, doc *policy.Document) {
		users := some(r, 2, sortedKeys(doc.People)...)
		one := doc.People[users[0]]
		other := doc.People[users[len(users)-1]]
		one.Keys, other.Keys = other.Keys, one.Keys
		doc.People[users[0]] = one
		doc.People[users[len(users)-1]] = other
		fitRoles(doc)
	}},
	{"change a group", func(r *rand.Rand, doc *policy.Document) {
		group := Pick(r, sortedKeys(doc.Groups)...)
		user := Pick(r, sortedKeys(doc.People)...)
		doc.Groups[group] = toggle(doc.Groups[group], user, !slices.Contains(doc.Groups[group], user))
		fitRoles(doc)
	}},
	{"change the stewards", func(r *rand.Rand, doc *policy.Document) {
		doc.Stewards.People = some(r, 2+r.IntN(2), sortedKeys(doc.People)...)
		doc.Stewards.Threshold = 1 + r.IntN(2)
	}},
	{"change the stewards' MFA", func(r *rand.Rand, doc *policy.Document) {
		doc.Stewards.SecondFactor = adminFactor(r)
	}},
	{"change the delay", func(r *rand.Rand, doc *policy.Document) { doc.Stewards.Delay = Pick(r, 0, 3*step, hour) }},
	{"change the operators", func(r *rand.Rand, doc *policy.Document) {
		doc.Operators = some(r, 1+r.IntN(2), sortedKeys(doc.People)...)
	}},
	{"change the operators' MFA", func(r *rand.Rand, doc *policy.Document) {
		doc.OperatorSecondFactor = adminFactor(r)
	}},
	{"change break-glass", func(r *rand.Rand, doc *policy.Document) {
		doc.Breakglass = randomBreakglass(r)
		doc.Breakglass.Custodians["c1"] = PlainKey(Pick(r, "custodian c1", "custodian c1 2")).Public
	}},
	{"change how long tokens last", func(r *rand.Rand, doc *policy.Document) {
		for _, name := range sortedKeys(doc.Issuers) {
			issuer := doc.Issuers[name]
			issuer.Lasts = when(issuer.Client != "", sessionLength(r))
			doc.Issuers[name] = issuer
		}
		for _, name := range sortedKeys(doc.Machines) {
			machine := doc.Machines[name]
			machine.Lasts = sessionLength(r)
			doc.Machines[name] = machine
		}
	}},
	{"change an identity provider", changeIssuer},
	{"change or remove a CI job", func(r *rand.Rand, doc *policy.Document) {
		name := Pick[statement.Person](r, "deploy-job", "test-job")
		job := workloads(r)[name]
		job.Claims["environment"] = "production"
		doc.Machines[name] = job
		if Chance(r, 40) {
			delete(doc.Machines, name)
		}
		fitRoles(doc)
	}},
	{"change or remove a pool", changePool},
	{"relabel hosts", func(r *rand.Rand, doc *policy.Document) {
		doc.HostLabels = when(Chance(r, 80), randomHostLabels(r))
	}},
	{"change the expiry", func(r *rand.Rand, doc *policy.Document) {
		doc.Expires = Start.Add(Pick(r, 3*hour, 30*statement.Day, 120*statement.Day))
	}},
	{"move the mobile approval server", func(r *rand.Rand, doc *policy.Document) {
		doc.Page = Pick(r, Page, Page+":8443")
	}},
	{"change listed_keys_only", func(r *rand.Rand, doc *policy.Document) {
		doc.ListedKeysOnly = when(doc.ListedKeysOnly == nil, listedKeysOnly(r))
	}},
	{"replace the CA", func(r *rand.Rand, doc *policy.Document) {
		b1 := doc.Brokers["b1"]
		b1.CA = Pick(r, PlainKey("b1 ca 2"), ecdsaKey("b1 ca")).Public
		doc.Brokers["b1"] = b1
	}},
}

func userEdit(name string, change func(r *rand.Rand, name string, user *policy.PersonEntry)) Edit {
	return Edit{name, func(r *rand.Rand, doc *policy.Document) {
		user := Pick(r, sortedKeys(doc.People)...)
		entry := doc.People[user]
		change(r, string(user), &entry)
		doc.People[user] = entry
		fitRoles(doc)
	}}
}

func removeUser(r *rand.Rand, doc *policy.Document) {
	user := Pick(r, sortedKeys(doc.People)...)
	delete(doc.People, user)
	for group, members := range doc.Groups {
		doc.Groups[group] = without(members, user)
	}
	doc.Stewards.People = without(doc.Stewards.People, user)
	doc.Operators = without(doc.Operators, user)
	doc.Auditors = without(doc.Auditors, user)
	fitRoles(doc)
}

func changeIssuer(r *rand.Rand, doc *policy.Document) {
	name := Pick(r, append(sortedKeys(doc.Issuers), "corp")...)
	issuer := doc.Issuers[name]
	switch change := r.IntN(6); {
	case change == 0:
		issuer.KeysURL = ""
		issuer.Keys = []idtoken.Key{Provider(string(name) + " 2").Public}
	case change == 1 || issuer.Client == "":
		issuer.KeysURL = issuer.URL + Pick(r, "/keys", "/keys", "/other-keys")
		issuer.Keys = nil
	case change == 2:
		issuer.SinceIssued = !issuer.SinceIssued
	case change == 3:
		issuer.Claims = when(issuer.Claims == nil, map[string]string{"hd": "corp.example"})
	case change == 4:
		issuer.SecondFactor = map[string][]string{"amr": {"hwk"}}
	default:
		issuer.Client = "pim-ssh-2"
	}
	doc.Issuers[name] = issuer
}

func changePool(r *rand.Rand, doc *policy.Document) {
	name := Pick(r, sortedKeys(pools())...)
	pool := pools()[name]
	switch r.IntN(5) {
	case 0, 1:
		pool.Labels = randomLabels(r, 2)
	case 2:
		pool.Networks = []string{"10.2.0.0/16"}
	case 3:
		pool.Keys = []statement.Key{PlainKey("pool 2").Public}
		pool.By = ""
		pool.Instance = ""
	default:
		delete(doc.Pools, name)
		return
	}

	changed := map[statement.PoolName]policy.Pool{}
	maps.Copy(changed, doc.Pools)
	doc.Pools = changed
	changed[name] = pool
}
