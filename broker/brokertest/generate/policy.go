package generate

import (
	"math/rand/v2"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/brokertest/model"

	"pim-ssh/broker/lib/agekey"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/idtoken"
	"pim-ssh/broker/statement"
)

// Page is the URL of the mobile approval server.
const Page policy.Page = "https://approve.example"

// Users are listed in every first revision. Of these, ivan has no SSO account.
var Users = []statement.Person{"alice", "bob", "carol", "dave", "erin", "frank", "gwen", "hana", "m.smith", "ivan"}

// directoryUsers are known only to identity providers.
var directoryUsers = []string{"zoe", "yann", "xena", "walt"}

// Accounts are all accounts that a valid grant can name.
var Accounts = []statement.Account{"root", "postgres", "deploy", "alice", "bob", "carol", "dave", "erin", "frank",
	"gwen", "hana", "m.smith", "ivan", "ops", "zoe", "yann", "xena", "walt"}

var issuerNames = []statement.IssuerName{"corp", "partner", "ci", "cloud"}

func randomPolicy(r *rand.Rand) policy.Document {
	withSSO := without(Users, "ivan")
	doc := policy.Document{
		V: policy.Version, Kind: statement.KindPolicy, Revision: 1, Expires: Start.Add(90 * statement.Day),
		People: map[statement.Person]policy.PersonEntry{},
		Groups: map[policy.GroupName][]statement.Person{
			"engineers": some(r, 4, withSSO...), "approvers": some(r, 5, withSSO...),
			"security": some(r, 4, withSSO...), "on-call": some(r, 3, Users...)},
		Auditors: some(r, 1, Users...), AuditorGroups: when(Chance(r, 30), []policy.Name{"corp:audit"}),
		Brokers: map[statement.BrokerName]policy.Broker{"b1": {Address: "b1:7443",
			Identity: PlainKey("b1 identity").Public, CA: PlainKey("b1 ca").Public, Log: PlainKey("b1 log").Public, Seal: seal}},
		Roles: map[statement.RoleName]policy.Role{}, Issuers: map[statement.IssuerName]policy.Issuer{},
		Machines: workloads(r), Pools: pools(), Page: Page,
		Recordings:  &policy.Recordings{Recipients: []policy.Recipient{recipient}, Keep: 90 * statement.Day},
		Archive:     when(Chance(r, 20), &policy.Archive{At: "/srv/archive", Keep: 90 * statement.Day}),
		DailyBudget: when(Chance(r, 20), policy.DailyBudget{Host: 100_000_000, Key: 5_000_000}),
		Alerts:      when(Chance(r, 20), map[policy.AlertRule]policy.AlertSetting{"same_pair": {Severity: policy.Off}}),
		Console:     when(Chance(r, 20), policy.ConsoleRefuses),
		Breakglass:  when(Chance(r, 85), randomBreakglass(r)), ListedKeysOnly: when(Chance(r, 15), listedKeysOnly(r)),
		HostLabels: when(Chance(r, 25), randomHostLabels(r)),
	}

	plainOnly := some(r, 1, Users...)[0]
	for _, user := range Users {
		doc.People[user] = randomUser(r, user, user != plainOnly)
	}
	for _, name := range issuerNames {
		doc.Issuers[name] = randomIssuer(r, name)
	}

	admins := without(Users, plainOnly)
	doc.Operators = some(r, 1+r.IntN(2), admins...)
	doc.OperatorSecondFactor = adminFactor(r)
	doc.Stewards = policy.Stewards{Threshold: 1 + r.IntN(2), People: some(r, 3, admins...),
		SecondFactor: adminFactor(r), Delay: when(doc.Breakglass != nil && Chance(r, 30), hour)}

	for _, way := range model.AllWays {
		addRole(r, &doc, way)
	}
	return doc
}

// recipient is an age key whose secret half nobody has.
const recipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"

// seal is a hybrid age key whose secret half nobody has.
var seal = policy.Recipient(must(agekey.New()).Recipient().String())

func randomUser(r *rand.Rand, user statement.Person, hasSecurityKey bool) policy.PersonEntry {
	name := string(user)
	plain := PlainKey(name)
	security := SecurityKey(name)
	if Chance(r, 5) {
		plain = ecdsaKey(name)
		security = ecdsaSecurityKey(name)
	} else if user == "frank" && Chance(r, 5) {
		plain = rsaKey()
	} else if Chance(r, 10) {
		plain = newTypeKey(Pick(r, ssh.KeyAlgoECDSA384, ssh.KeyAlgoECDSA521, ssh.KeyAlgoMLDSA44Ed25519), name)
	}

	return policy.PersonEntry{
		Keys:     append(when(hasSecurityKey, []statement.Key{security.Public}), plain.Public),
		Account:  statement.Account(name),
		Passkeys: when(Chance(r, 70), []statement.Key{Passkey(name).Public}),
		Subjects: map[statement.IssuerName]string{
			"corp": when(user != "ivan", "id-"+name), "partner": when(user != "ivan" && Chance(r, 50), "p-"+name)},
	}
}

func adminFactor(r *rand.Rand) policy.FactorKind {
	return Pick(r, policy.NoFactor, policy.NoFactor, policy.SecurityKeyTouch, policy.SecurityKey)
}

func randomBreakglass(r *rand.Rand) *policy.Breakglass {
	b := &policy.Breakglass{Needed: 2, Custodians: map[policy.CustodianName]statement.Key{}, Longest: 4 * hour,
		Delay: Pick(r, hour, 2*hour)}
	names := []policy.CustodianName{"c1", "c2", "c3"}
	if Chance(r, 15) {
		b.Needed = 1
		names = names[:1]
	}
	for _, name := range names {
		b.Custodians[name] = PlainKey("custodian " + string(name)).Public
	}
	return b
}

func listedKeysOnly(r *rand.Rand) *policy.ListedKeysOnly {
	return &policy.ListedKeysOnly{Hosts: randomSelector(r), Except: when(Chance(r, 50), []statement.Account{"backup"})}
}

func issuerURL(name statement.IssuerName) string { return "https://" + string(name) + ".test" }

func providerKeysOf(name statement.IssuerName) []idtoken.Key {
	return append(when(name == "corp", []idtoken.Key{rsaProvider().Public}), Provider(string(name)).Public)
}

func publishedKeys() (sets []policy.KeySet) {
	for _, name := range issuerNames {
		source := policy.KeySource{URL: issuerURL(name) + "/keys"}
		sets = append(sets, policy.KeySet{From: source, Keys: providerKeysOf(name)})
	}
	return sets
}

func randomIssuer(r *rand.Rand, name statement.IssuerName) policy.Issuer {
	issuer := policy.Issuer{URL: issuerURL(name), Keys: providerKeysOf(name)}
	if Chance(r, 40) {
		issuer.Keys = nil
		issuer.KeysURL = issuer.URL + "/keys"
	}
	if name == "ci" || name == "cloud" {
		return issuer
	}

	issuer.Client = "pim-ssh"
	issuer.Subject = Pick(r, "sub", "sub", "oid")
	issuer.Name = "preferred_username"
	issuer.Account = when(name == "corp" || Chance(r, 50), "posix_login")
	issuer.Groups = Pick(r, "groups", "groups", "realm.roles")
	issuer.Scopes = []string{"profile"}
	if Chance(r, 40) {
		issuer.Name = "email"
		issuer.Domain = string(name) + ".example"
	}

	issuer.Claims = when(Chance(r, 50), map[string]string{"email_verified": "true", "hd": "corp.example"})
	issuer.SecondFactor = Pick(r, map[string][]string{"amr": {"hwk", "mfa"}},
		map[string][]string{"acr": {"gold"}, "amr": {"mfa"}})
	issuer.SinceIssued = Chance(r, 30)
	issuer.Lasts = sessionLength(r)
	return issuer
}

func sessionLength(r *rand.Rand) statement.Seconds {
	return Pick(r, hour, hour+3*step, 2*hour, 12*hour)
}

func workloads(r *rand.Rand) map[statement.Person]policy.Machine {
	job := func(ref string) policy.Machine {
		return policy.Machine{Issuer: "ci", Claims: map[string]string{"repository_id": "42", "ref": ref},
			Lasts: sessionLength(r)}
	}
	return map[statement.Person]policy.Machine{"deploy-job": job("refs/heads/main"), "test-job": job("refs/heads/test"),
		"web-vm": {Issuer: "cloud", Claims: map[string]string{"project": "shop"}, Lasts: Pick(r, 3*step, 2*hour)}}
}

func isDirectoryGroup(name policy.Name) bool { return strings.Contains(string(name), ":") }

func isWorkload(doc *policy.Document, name policy.Name) bool {
	_, is := doc.Machines[statement.Person(name)]
	return is
}
