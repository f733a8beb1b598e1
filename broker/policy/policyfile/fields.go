// To add a field to the policy, follow the steps in broker/policy/doc.go.

package policyfile

import (
	"fmt"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Keys of later releases. They are refused until something enforces them.
var (
	notYetInFile   = []string{"witnesses", "notify", "hooks", "reviews", "approval_hours"}
	notYetInPerson = []string{"until", "totp", "email", "notify"}
	notYetInRole   = []string{"reauthenticate", "extend", "ceiling", "until"}
)

// Defaults of optional keys of a role.
const (
	defaultPending = statement.Day
	defaultWindow  = statement.Seconds(3600)
	defaultGrace   = statement.Seconds(900)
)

func (r *reader) policy(root ast.Node) File {
	file := File{Lifetime: Lifetime}
	d := &file.Document
	d.Kind = statement.KindPolicy
	r.object(root, "the policy", notYetInFile,
		field{"version", true, r.version},
		field{"expires", false, func(n ast.Node) { file.Lifetime = r.lifetime(n) }},
		field{"people", true, func(n ast.Node) { d.People = r.people(n) }},
		field{"groups", false, func(n ast.Node) { d.Groups = r.groups(n) }},
		field{"stewards", true, func(n ast.Node) { d.Stewards = r.stewards(n) }},
		field{"operators", true, func(n ast.Node) { d.Operators = textList(r, n, "operators", statement.ParsePerson) }},
		field{"auditors", true, func(n ast.Node) { d.Auditors = textList(r, n, "auditors", statement.ParsePerson) }},
		field{"brokers", true, func(n ast.Node) { d.Brokers = r.brokers(n) }},
		field{"roles", false, func(n ast.Node) { d.Roles = r.roles(n) }},
		field{"console", false, func(n ast.Node) { d.Console = r.console(n) }},
		field{"breakglass", false, func(n ast.Node) { d.Breakglass = r.breakglass(n) }},
		field{"alerts", false, func(n ast.Node) { d.Alerts = r.alerts(n) }},
	)
	d.V = d.MinVersion()
	file.Document = d.Sorted()
	return file
}

func (r *reader) version(n ast.Node) {
	if version := r.number(n, "version"); version != statement.Version {
		r.report(placeOf(n), "version must be %d", statement.Version)
	}
}

func (r *reader) lifetime(n ast.Node) statement.Seconds {
	lifetime := r.duration(n, "expires")
	if lifetime > 366*statement.Day {
		r.report(placeOf(n), "expires must be at most 366d from signing")
	}
	return lifetime
}

func (r *reader) people(n ast.Node) map[statement.Person]policy.PersonEntry {
	people := map[statement.Person]policy.PersonEntry{}
	public := keyFrom("the line of ~/.ssh/id_ed25519.pub")
	r.eachEntry(n, "people", func(e entry) {
		person, err := statement.ParsePerson(e.key)
		if err != nil {
			r.report(e.at, "%v; a login that is spelled otherwise goes into account", err)
			return
		}
		one := policy.PersonEntry{Account: statement.Account(person)}
		r.object(e.value, "a person", notYetInPerson,
			field{"keys", true, func(n ast.Node) { one.Keys = textList(r, n, "keys", public) }},
			field{"account", false, func(n ast.Node) {
				parseInto(r, n, "account", &one.Account, statement.ParseAccount)
			}},
		)
		people[person] = one
	})
	return people
}

// keyFrom returns parseKey, with an error for the placeholder of a new policy that says where the key comes from.
func keyFrom(source string) func(string) (statement.Key, error) {
	return func(written string) (statement.Key, error) {
		if strings.HasSuffix(written, " …") {
			return "", fmt.Errorf("%q is no key yet: put %s here", written, source)
		}
		return parseKey(written)
	}
}

// parseKey reads a key as in a .pub file, and drops the comment at its end.
func parseKey(written string) (statement.Key, error) {
	_, _, options, _, err := ssh.ParseAuthorizedKey([]byte(written))
	if err != nil {
		return "", fmt.Errorf("%.40q is no public key: copy the whole line of a .pub file, such as ssh-ed25519 AAAA…",
			written)
	}
	if len(options) > 0 {
		return "", fmt.Errorf("key %.40q: remove the options before the key's type, nothing would enforce them",
			written)
	}
	return statement.ParseKey(strings.Join(strings.Fields(written)[:2], " "))
}

func (r *reader) groups(n ast.Node) map[policy.GroupName][]statement.Person {
	groups := map[policy.GroupName][]statement.Person{}
	r.eachEntry(n, "groups", func(e entry) {
		groups[policy.GroupName(e.key)] = textList(r, e.value, "group "+e.key, statement.ParsePerson)
	})
	return groups
}

func (r *reader) stewards(n ast.Node) policy.Stewards {
	var stewards policy.Stewards
	r.object(n, "stewards", nil,
		field{"threshold", true, func(n ast.Node) { stewards.Threshold = r.number(n, "threshold") }},
		field{"people", true, func(n ast.Node) { stewards.People = textList(r, n, "people", statement.ParsePerson) }},
	)
	return stewards
}

func (r *reader) brokers(n ast.Node) map[statement.BrokerName]policy.Broker {
	brokers := map[statement.BrokerName]policy.Broker{}
	r.eachEntry(n, "brokers", func(e entry) {
		name, err := statement.ParseBrokerName(e.key)
		if err != nil {
			r.report(e.at, "%v", err)
			return
		}
		var one policy.Broker
		printed := keyFrom("what pim-brokerd init printed")
		r.object(e.value, "a broker", nil,
			field{"address", true, func(n ast.Node) { one.Address, _ = r.text(n, "address") }},
			field{"identity", true, func(n ast.Node) { parseInto(r, n, "identity", &one.Identity, printed) }},
			field{"ca", true, func(n ast.Node) { parseInto(r, n, "ca", &one.CA, printed) }},
			field{"log", true, func(n ast.Node) { parseInto(r, n, "log", &one.Log, printed) }},
		)
		brokers[name] = one
	})
	return brokers
}

func (r *reader) roles(n ast.Node) map[statement.RoleName]policy.Role {
	roles := map[statement.RoleName]policy.Role{}
	r.eachEntry(n, "roles", func(e entry) {
		name, err := statement.ParseRoleName(e.key)
		if err != nil {
			r.report(e.at, "%v", err)
			return
		}
		roles[name] = r.role(e.value)
	})
	return roles
}

func (r *reader) role(n ast.Node) policy.Role {
	role := policy.Role{Pending: defaultPending,
		Offline: policy.Offline{Mode: policy.OfflineGrace, Grace: defaultGrace}}
	var factors secondFactor
	r.object(n, "a role", notYetInRole, append([]field{
		{"hosts", true, func(n ast.Node) { role.Hosts = r.selector(n) }},
		{"accounts", false, func(n ast.Node) { role.Accounts = textList(r, n, "accounts", statement.ParseAccount) }},
		{"sudo", false, func(n ast.Node) { role.Sudo = r.sudo(n) }},
		{"sudo_from", false, func(n ast.Node) { parseInto(r, n, "sudo_from", &role.SudoFrom, statement.ParseAccount) }},
		{"eligible", false, func(n ast.Node) { role.Eligible, role.Dated = r.eligible(n) }},
		{"approvals", true, func(n ast.Node) { role.Approvals, role.And = r.approvals(n) }},
		{"longest", true, func(n ast.Node) { role.Longest = r.duration(n, "longest") }},
		{"default", false, func(n ast.Node) { role.Default = r.duration(n, "default") }},
		{"pending", false, func(n ast.Node) { role.Pending = r.duration(n, "pending") }},
		{"offline", false, func(n ast.Node) { role.Offline = r.offline(n) }},
		{"permit", false, func(n ast.Node) { role.Permit = textList(r, n, "permit", policy.ParsePermission) }},
		{"second_factor", false, func(n ast.Node) { factors = r.secondFactor(n) }},
	}, r.conditions(&role)...)...)
	role.Factors = factors.factorsFor(role)
	if role.Default == 0 {
		role.Default = min(defaultWindow, role.Longest)
	}
	return role
}

// anyName accepts every word. Check finds out whether it is a group or a person.
func anyName(written string) (policy.Name, error) { return policy.Name(written), nil }

func (r *reader) selector(n ast.Node) policy.Selector {
	var selector policy.Selector
	if word, is := n.(*ast.StringNode); is {
		if word.Value != "any" {
			r.report(placeOf(n), "hosts must be any, {names: […]} or {labels: {…}}, not %q", shorten(word.Value))
		}
		selector.Any = word.Value == "any"
		return selector
	}
	r.object(n, "hosts", nil,
		field{"names", false, func(n ast.Node) { selector.Names = textList(r, n, "names", statement.ParseHostName) }},
		field{"labels", false, func(n ast.Node) { selector.Labels = r.labels(n) }},
	)
	return selector
}

func (r *reader) labels(n ast.Node) map[string]string {
	labels := map[string]string{}
	r.eachEntry(n, "labels", func(e entry) { labels[e.key], _ = r.text(e.value, "label "+e.key) })
	return labels
}

func (r *reader) sudo(n ast.Node) []policy.SudoRule {
	sequence, is := n.(*ast.SequenceNode)
	if !is {
		r.report(placeOf(n), "sudo must be a list of {as: ACCOUNT, commands: […]}, not %s", kindOf(n))
		return nil
	}
	rules := []policy.SudoRule{}
	for _, item := range sequence.Values {
		var rule policy.SudoRule
		r.object(item, "a sudo rule", nil,
			field{"as", true, func(n ast.Node) { parseInto(r, n, "as", &rule.As, statement.ParseAccount) }},
			field{"commands", true, func(n ast.Node) {
				rule.Commands = textList(r, n, "commands", policy.ParseCommand)
			}},
		)
		rules = append(rules, rule)
	}
	return rules
}

func (r *reader) offline(n ast.Node) policy.Offline {
	if word, is := n.(*ast.StringNode); is {
		mode := policy.OfflineMode(word.Value)
		if mode != policy.OfflineStrict && mode != policy.OfflineWindow {
			r.report(placeOf(n), "offline must be strict, {grace: DURATION} or window, not %q", shorten(word.Value))
		}
		return policy.Offline{Mode: mode}
	}
	offline := policy.Offline{Mode: policy.OfflineGrace}
	r.object(n, "offline", nil, field{"grace", true, func(n ast.Node) { offline.Grace = r.duration(n, "grace") }})
	return offline
}
