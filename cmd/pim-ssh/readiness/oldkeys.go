package readiness

import (
	"context"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
)

// oldKeys are keys of one kind that rest on a 256-bit curve.
type oldKeys struct {
	kind     string
	owners   []string
	commands string // replace one of them; one on each line
}

// isOld leaves out security keys, because a stolen key file is likelier than a broken curve.
func isOld(key statement.Key) bool { return key.Is256Bit() && !key.SecurityKey() }

// ownersOf returns the sorted names of the entries that have an old key.
func ownersOf[K ~string, V any](entries map[K]V, hasOldKey func(K, V) bool) (names []string) {
	for _, name := range lists.SortedKeys(entries) {
		if hasOldKey(name, entries[name]) {
			names = append(names, string(name))
		}
	}
	return names
}

// oldKeysOf lists the old keys of a policy and its hosts, the most powerful first.
func oldKeysOf(doc *policy.Document, hosts map[statement.HostName]hostview.Host) []oldKeys {
	const newUserKey = "ssh-keygen -t ecdsa -b 384 -f NEW\npim-ssh user add NAME --keys NEW.pub\n" +
		"pim-ssh login --no-sso --key NEW\npim-ssh user remove NAME --keys OLD.pub"
	users := func(areStewards bool) []string {
		return ownersOf(doc.People, func(name statement.Person, p policy.PersonEntry) bool {
			return doc.Steward(name) == areStewards && slices.ContainsFunc(p.Keys, isOld)
		})
	}
	brokers := func(key func(policy.Broker) statement.Key) []string {
		return ownersOf(doc.Brokers, func(_ statement.BrokerName, b policy.Broker) bool { return isOld(key(b)) })
	}
	newBrokerKey := func(file, aside string) string {
		path := "/var/lib/pim-ssh/broker/" + file
		return "mv " + path + " " + path + "." + aside + "\npim-brokerd init --name NAME --address HOST:PORT\n" +
			"pim-ssh policy edit\nsystemctl restart pim-brokerd"
	}

	var custodians, recipients []string
	if doc.Breakglass != nil {
		custodians = ownersOf(doc.Breakglass.Custodians, func(_ policy.CustodianName, key statement.Key) bool { return isOld(key) })
	}
	if doc.Recordings != nil && !doc.Recordings.Recipients[0].IsHybrid() {
		recipients = []string{"all recipients"}
	}

	return lists.Drop([]oldKeys{
		{"stewards' keys", users(true), newUserKey},
		{"custodians' keys", custodians, "pim-ssh breakglass keygen NAME\npim-ssh breakglass custodians NAME.pub..."},
		{"recordings' keys", recipients, "pim-ssh audit keygen FILE\npim-ssh policy edit"},
		{"brokers' identities", brokers(func(b policy.Broker) statement.Key { return b.Identity }), newBrokerKey("identity", "former")},
		{"users' keys", users(false), newUserKey},
		{"hooks' keys", ownersOf(doc.Roles, func(_ statement.RoleName, r policy.Role) bool { return r.Hook != nil && isOld(r.Hook.Key) }),
			"pim-ssh policy edit"},
		{"pools' keys", ownersOf(doc.Pools, func(_ statement.PoolName, p policy.Pool) bool { return slices.ContainsFunc(p.Keys, isOld) }),
			"pim-ssh host add --pool NAME --new-key"},
		{"brokers' log keys", brokers(func(b policy.Broker) statement.Key { return b.Log }), newBrokerKey("log", "old")},
		{"hosts' identities", ownersOf(hosts, func(_ statement.HostName, h hostview.Host) bool { return isOld(h.Enrolled.Enrolment.Identity) }),
			"pim-ssh host add NAME --new-key"},
		{"brokers' CAs", brokers(func(b policy.Broker) statement.Key { return b.CA }), newBrokerKey("ca", "old")},
	}, func(k oldKeys) bool { return len(k.owners) == 0 })
}

func checkKeyTypes(ctx context.Context, c *cli.Connection) Result {
	const unseen = "not checked: the backup job's key, sshd's host keys and security keys"
	hosts := map[statement.HostName]hostview.Host{}
	seen, err := hostview.List(ctx, c)
	if err != nil {
		return unchecked(err)
	}
	for _, host := range seen {
		hosts[host.Name] = host
	}

	doc := c.Policy()
	found := oldKeysOf(doc, hosts)
	if len(found) == 0 {
		return present("no key in the policy, or identity of a host that you can see, is on a 256-bit curve; %s", unseen)
	}
	r := missing(`these keys are on 256-bit curves, the most powerful first; see operate/keys.md in the manual; %s`, unseen)
	if doc.V < policy.NewKeysVersion {
		r = r.runAt("first, once every host, broker and user has this release", "pim-ssh policy renew --upgrade")
	}
	for _, keys := range found {
		where := keys.kind + ": " + summary.Some(keys.owners, ", ")
		for command := range strings.SplitSeq(keys.commands, "\n") {
			r, where = r.runAt(where, command), "then"
		}
	}
	return r
}
