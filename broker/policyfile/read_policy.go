package policyfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Keys reserved for future releases. They are refused because nothing enforces them yet.
var (
	notYetInFile   = []string{"witnesses", "notify", "hooks", "reviews", "approval_hours"}
	notYetInPerson = []string{"until", "totp", "email", "notify"}
	notYetInRole   = []string{"reauthenticate", "extend", "ceiling", "until"}
)

func (r *reader) policy(root *node) File {
	file := File{Lifetime: Lifetime}
	d := &file.Document
	d.Kind = statement.KindPolicy
	mergeBrokers(root)
	r.object(root, "the policy", notYetInFile,
		field{"version", false, r.version},
		r.textField("name", false, &d.Name),
		field{"expires", false, func(n *node) {
			file.Lifetime = r.lifetime(n)
			file.HasLifetime = true
		}},
		fieldOf("people", true, &d.People, r.people),
		fieldOf("groups", false, &d.Groups, r.groups),
		r.mapField("issuers", false, &d.Issuers, statement.ParseIssuerName, r.issuer),
		fieldOf("machines", false, &d.Machines, r.machines),
		fieldOf("stewards", true, &d.Stewards, r.stewards),
		r.listField("operators", true, &d.Operators, statement.ParsePerson),
		scalarField("operator_second_factor", false, &d.OperatorSecondFactor, r.adminFactor),
		field{"auditors", true, func(n *node) { d.Auditors, d.AuditorGroups = r.auditors(n) }},
		r.listField("blockers", false, &d.Blockers, statement.ParsePerson),
		r.mapField("brokers", true, &d.Brokers, statement.ParseBrokerName, r.broker),
		r.mapField("pools", false, &d.Pools, statement.ParsePoolName, r.pool),
		r.mapField("roles", false, &d.Roles, statement.ParseRoleName, r.role),
		fieldOf("console", false, &d.Console, r.console),
		fieldOf("breakglass", false, &d.Breakglass, r.breakglass),
		fieldOf("alerts", false, &d.Alerts, r.alerts),
		fieldOf("listed_keys_only", false, &d.ListedKeysOnly, r.listedKeysOnly),
		fieldOf("recordings", false, &d.Recordings, r.recordings),
		fieldOf("daily_budget", false, &d.DailyBudget, r.dailyBudget),
		r.parsedField("page", false, &d.Page, policy.ParseApprovalServer),
		fieldOf("archive", false, &d.Archive, r.archive),
		field{"host_labels", false, func(n *node) {
			d.HostLabels = r.hostLabels(n)
			file.HasHostLabels = true
		}},
		fieldOf("host_addresses", false, &d.HostAddresses, r.hostAddresses),
	)

	setDefaultAccounts(d)
	d.V = policy.Version
	file.Document = d.Sorted()
	return file
}

func (r *reader) version(n *node) {
	if n.Kind != yamlfile.Number || n.Text != "1" {
		r.Report(n, "version is the format of this file and is always 1, whichever release or features you use: "+
			"write version: 1, or leave it out")
	}
}

func (r *reader) lifetime(n *node) statement.Seconds {
	lifetime := r.duration(n, "expires")
	if lifetime > 366*statement.Day {
		r.Report(n, "expires must be at most 366d from signing")
	}
	return lifetime
}

func (r *reader) people(n *node) map[statement.Person]policy.PersonEntry {
	people := map[statement.Person]policy.PersonEntry{}
	public := keyFrom("the line of a .pub file in ~/.ssh")
	r.eachKey(n, "people", func(e yamlfile.Pair) {
		person, err := statement.ParsePerson(e.Key)
		if err != nil {
			r.ReportAt(e.At, "%v; if the user's login name is spelled differently, put it in account", err)
			return
		}
		var one policy.PersonEntry
		r.object(e.Value, "a user", notYetInPerson,
			r.listField("keys", true, &one.Keys, public),
			r.parsedField("account", false, &one.Account, statement.ParseAccount),
			r.mapField("subjects", false, &one.Subjects, statement.ParseIssuerName, r.subject),
			fieldOf("passkeys", false, &one.Passkeys, r.passkeys),
		)
		people[person] = one
	})
	return people
}

// setDefaultAccounts gives each user without a Unix account the account of the same name. It skips blockers, which are
// identities such as an HR system that can only block users.
func setDefaultAccounts(d *policy.Document) {
	for person, entry := range d.People {
		if entry.Account == "" && !d.Blocker(person) {
			entry.Account = statement.Account(person)
			d.People[person] = entry
		}
	}
}

// keyFrom returns a parser for public keys. A newly generated policy file has placeholders that end in "…" where keys
// belong. The parser refuses those with the message "put <source> here".
func keyFrom(source string) func(string) (statement.Key, error) {
	return func(written string) (statement.Key, error) {
		if strings.HasSuffix(written, " …") {
			return "", fmt.Errorf("%q is a placeholder: put %s here", written, source)
		}
		return parseKey(written)
	}
}

// parseKey reads a key as in a .pub file, and drops the comment at its end.
func parseKey(written string) (statement.Key, error) {
	_, _, options, _, err := ssh.ParseAuthorizedKey([]byte(written))
	if name, _, isKey := strings.Cut(written, " AAAA"); err != nil && isKey && statement.CheckKeyType(name) != nil {
		return "", statement.CheckKeyType(name)
	}
	if err != nil {
		return "", fmt.Errorf("%.40q is not a public key: copy the whole line of a .pub file, such as ssh-ed25519 AAAA…",
			written)
	}
	if len(options) > 0 {
		return "", fmt.Errorf("key %.40q: remove the options before the key type, because pim-ssh does not enforce them",
			written)
	}
	key, _ := splitKey(written)
	if key.IsPasskey() {
		return "", fmt.Errorf("%s is a passkey: list it under the user's passkeys", key.Fingerprint())
	}
	return statement.ParseKey(string(key))
}

func (r *reader) groups(n *node) map[policy.GroupName][]statement.Person {
	groups := map[policy.GroupName][]statement.Person{}
	r.eachKey(n, "groups", func(e yamlfile.Pair) {
		groups[policy.GroupName(e.Key)] = r.textList(e.Value, "group "+e.Key, statement.ParsePerson)
	})
	return groups
}

func (r *reader) stewards(n *node) policy.Stewards {
	var stewards policy.Stewards
	r.object(n, "stewards", nil,
		scalarField("threshold", true, &stewards.Threshold, r.number),
		r.listField("people", true, &stewards.People, statement.ParsePerson),
		scalarField("second_factor", false, &stewards.SecondFactor, r.adminFactor),
		scalarField("delay", false, &stewards.Delay, r.duration),
	)
	return stewards
}

// mergeBrokers merges repeated top-level "brokers" keys into the first one. pim-brokerd init prints that key with each
// broker, and users append its output to the file. A broker that is listed twice is still an error.
func mergeBrokers(root *node) {
	var first *node
	root.Items = slices.DeleteFunc(root.Items, func(pair *node) bool {
		brokers := pair.Value
		if !brokers.Is(yamlfile.Mapping) || !sameText(pair.Key, "brokers") {
			return false
		}
		if first == nil {
			first = brokers
			return false
		}
		first.Items = append(first.Items, brokers.Items...)
		return true
	})
}

func (r *reader) broker(e yamlfile.Pair) policy.Broker {
	var one policy.Broker
	printed := keyFrom("what pim-brokerd init printed")
	r.object(e.Value, "a broker", nil,
		r.textField("address", true, &one.Address),
		r.parsedField("identity", true, &one.Identity, printed),
		r.parsedField("ca", true, &one.CA, printed),
		r.parsedField("log", true, &one.Log, printed),
		r.parsedField("seal", false, &one.Seal, parseRecipient),
	)
	return one
}

// console reads the "console" key, whose only valid value is "refuse".
func (r *reader) console(n *node) policy.ConsoleMode {
	written, is := r.text(n, "console")
	if is && policy.ConsoleMode(written) != policy.ConsoleRefuses {
		r.Report(n, "console must be refuse, not %q: leave it out to let root's password work on the console",
			yamlfile.Shorten(written))
	}
	return policy.ConsoleMode(written)
}

func (r *reader) breakglass(n *node) *policy.Breakglass {
	b := &policy.Breakglass{Longest: policy.BreakglassLongest, Delay: policy.BreakglassDelay}
	r.object(n, "breakglass", nil,
		scalarField("needed", true, &b.Needed, r.number),
		r.mapField("custodians", true, &b.Custodians, policy.ParseCustodianName, r.custodian),
		scalarField("longest", false, &b.Longest, r.duration),
		scalarField("delay", false, &b.Delay, r.duration),
	)
	return b
}

func (r *reader) custodian(e yamlfile.Pair) (key statement.Key) {
	r.parseInto(e.Value, "the key of custodian "+e.Key, &key, keyFrom("what pim-ssh breakglass keygen printed"))
	return key
}

func (r *reader) alerts(n *node) map[policy.AlertRule]policy.AlertSetting {
	settings := map[policy.AlertRule]policy.AlertSetting{}
	r.eachKey(n, "alerts", func(e yamlfile.Pair) {
		rule := policy.AlertRule(e.Key)
		set := policy.AlertSetting{}
		r.object(e.Value, "an alert, such as {severity: off},", nil,
			fieldOf("severity", false, &set.Severity, r.severity),
			field{"threshold", false, func(n *node) {
				if rule.HasDuration() {
					set.Threshold = int(r.duration(n, "threshold"))
				} else if slices.Contains(policy.AlertRules(), rule) {
					// Store an explicit threshold of 0 as -1, so that Document.Check refuses it. Check would otherwise
					// take 0 to mean "use the default".
					set.Threshold = cmp.Or(r.number(n, "threshold"), -1)
				}
			}},
		)
		settings[rule] = set
	})
	return settings
}

// severity reads an alert's severity. It accepts "false" for "off", because PyYAML rewrites "off" that way.
func (r *reader) severity(n *node) (severity policy.Severity) {
	if n.Text == "false" {
		return policy.Off
	}
	r.parseInto(n, "severity", &severity, policy.ParseSeverity)
	return severity
}
