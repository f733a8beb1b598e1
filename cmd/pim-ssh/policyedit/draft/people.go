package draft

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
)

// Options override the draft's guesses about who owns an account.
type Options struct {
	// People lists the accounts to treat as personal. Services lists those to treat as shared or service accounts.
	People, Services []string
}

// Draft is a fleet's existing access, converted to users, roles and exemptions.
type Draft struct {
	Options
	holders    map[string]*holder        // keyed by account
	owners     map[statement.Key]*holder // the owner of each SSH key
	roles      map[string]*role          // keyed by name, privileges and users
	exempt     map[string][]*exemption   // sudo exemptions, keyed by host
	exemptKeys map[string][]exemptKey    // exempt SSH keys, keyed by host
	shared     map[string]bool           // accounts that roles give access to
	unmapped   map[string][]string       // maps each note about unconverted access to the hosts that it applies to

	accounts     map[string]bool                   // the account names of all hosts
	sharedByKeys map[string]bool                   // accounts whose keys suggest that they are shared
	allowed      map[string]map[string][]allowance // allowed sudo commands, by host and account
	loginPeople  map[string]map[string][]string    // users who can log in, by host and shared account
}

// holder is a user or a service that owns SSH keys, together with its Unix account.
type holder struct {
	name    statement.Person
	account string
	service bool
	guessed bool                     // the user has no account on any host, and was inferred from a key's comment in a shared account
	keys    map[statement.Key]string // maps each key to where it was first found
}

// New builds a draft from the hosts' existing access. Host names must be unique.
func New(hosts []hostprivileges.Host, options Options) *Draft {
	d := &Draft{Options: options, holders: map[string]*holder{}, owners: map[statement.Key]*holder{},
		roles: map[string]*role{}, exempt: map[string][]*exemption{}, exemptKeys: map[string][]exemptKey{},
		shared: map[string]bool{}, accounts: map[string]bool{}, sharedByKeys: map[string]bool{},
		allowed: map[string]map[string][]allowance{}, loginPeople: map[string]map[string][]string{},
		unmapped: map[string][]string{}}

	for _, host := range hosts {
		d.analyseSudo(host)
	}
	// Drop expired accounts only now. analyseSudo needs them, because "sudo -u ACCOUNT" still works for an expired
	// account.
	hosts = d.withoutExpired(hosts)
	d.findSharedByKeys(hosts)
	d.findHolders(hosts, false)
	d.findTeams(hosts)
	d.findHolders(hosts, true) // Services come after users, so that a user's key in a service account still belongs to the user.

	for _, host := range hosts {
		d.findLogins(host)
		d.markRunAs(host.Host)
	}
	for _, host := range hosts {
		d.mapSudo(host)
		d.mapGroups(host)
		d.listRest(host)
	}

	for _, host := range hosts {
		d.reviewExemptions(host.Host)
		d.mapOtherKeys(host)
	}
	d.mergeOwnRoles()
	return d
}

// withoutExpired returns the hosts without their expired accounts. It also records the names of all accounts in
// d.accounts.
func (d *Draft) withoutExpired(hosts []hostprivileges.Host) []hostprivileges.Host {
	hosts = slices.Clone(hosts)
	for i, host := range hosts {
		hosts[i].Accounts = lists.Drop(host.Accounts, func(a hostprivileges.Account) bool {
			d.accounts[a.Name] = true
			if a.Expired && len(a.Keys) > 0 {
				d.note(host.Host, "account %s has keys, but has expired", a.Name)
			}
			return a.Expired
		})
	}
	return hosts
}

var serviceName = text.LazyRegexp(`(?i)^(svc|srv)[-_.]|^(ansible|awx|backup|borg|restic|deploy|git|jenkins|ci|` +
	`nagios|icinga|zabbix|prometheus|monitor|monitoring|puppet|salt|rundeck|terraform|` +
	`admin|debian|ubuntu|ec2|azureuser|vagrant|app|oracle)([-_.0-9]|$)`)

// isService guesses whether an account is a shared or service account, rather than one user's own.
func (d *Draft) isService(a hostprivileges.Account) bool {
	const firstHuman = 1000
	return !slices.Contains(d.People, a.Name) &&
		(slices.Contains(d.Services, a.Name) || a.UID < firstHuman || serviceName().MatchString(a.Name) ||
			imageAccount().MatchString(a.Name) || d.sharedByKeys[a.Name])
}

func (d *Draft) findHolders(hosts []hostprivileges.Host, services bool) {
	for _, host := range hosts {
		for _, a := range host.Accounts {
			if a.UID != 0 && d.isService(a) == services {
				d.addKeys(host.Host, a)
			}
			if users := usersOf(a); !services && !d.isService(a) && len(users) > 1 && !slices.Contains(d.People, a.Name) &&
				!slices.ContainsFunc(a.Keys, func(line hostprivileges.Key) bool { return !strings.Contains(line.Comment, "@") }) {
				d.note(host.Host, "%s has keys of %s, but the draft treats it as one user; if it is a shared "+
					"account, use --service %[1]s", a.Name,
					strings.Join(users, ", "))
			}
		}
	}
}

func (d *Draft) addKeys(host string, a hostprivileges.Account) {
	for _, line := range a.Keys {
		key, err := usableKey(a, line)
		switch owner := d.owners[key]; {
		case err == nil && owner == nil:
			d.owners[key] = d.holderOf(a)
			d.owners[key].keys[key] = placeOf(host, line)
		case d.isService(a):
		case err != nil:
			d.note(host, "%s: key %q: %v", line.File, line.Comment, err)
		case owner.account != a.Name:
			d.note(host,
				"key %q works for the accounts %s and %s, and the draft assigns it to %[2]s; if one of them is a "+
					"shared account, name it with --service", line.Comment, owner.account, a.Name)
		}
	}
}

func placeOf(host string, line hostprivileges.Key) string {
	return strings.TrimSpace(fmt.Sprintf("%s:%s %s", host, line.File, line.Comment))
}

// isAsForRoles reports whether an authorized_keys option, such as no-port-forwarding, forbids something that the
// drafted roles forbid anyway. Dropping such an option gives the key no extra access.
func isAsForRoles(option string) bool {
	return slices.Contains([]string{"no-port-forwarding", "no-agent-forwarding", "no-x11-forwarding", "no-user-rc"},
		strings.ToLower(option))
}

// usableKey returns the key from an authorized_keys line, if the policy can list it. It rejects a key that sshd
// refuses. It also rejects a key with restrictions such as from="…", because the policy cannot express them, and the
// key would become unrestricted.
func usableKey(a hostprivileges.Account, line hostprivileges.Key) (statement.Key, error) {
	if _, err := statement.ParseAccount(a.Name); err != nil {
		return "", err
	}
	if line.Refused != "" {
		return "", fmt.Errorf("it does not work for %s: %s", a.Name, line.Refused)
	}
	if slices.ContainsFunc(line.Options, func(option string) bool { return !isAsForRoles(option) }) {
		return "", fmt.Errorf("a policy cannot restrict it by %s", strings.Join(line.Options, ","))
	}
	return statement.ParseKey(line.Key)
}

func (d *Draft) holderOf(a hostprivileges.Account) *holder {
	if d.holders[a.Name] == nil {
		login, _, _ := strings.Cut(a.Name[strings.Index(a.Name, `\`)+1:], "@")
		name := freeName(login, func(name string) bool { return d.accountOf(name) != "" })
		d.holders[a.Name] = &holder{name: statement.Person(name), account: a.Name, service: d.isService(a),
			keys: map[statement.Key]string{}}
	}
	return d.holders[a.Name]
}

// accountOf returns the account of the drafted user with this name, or "" if there is none.
func (d *Draft) accountOf(name string) string {
	for _, h := range d.holders {
		if string(h.name) == name {
			return h.account
		}
	}
	return ""
}

var notInNames = text.LazyRegexp(`[^a-z0-9]+`)

// freeName derives an unused name that is valid for a user, group or role.
func freeName(from string, taken func(string) bool) string {
	base := strings.Trim(notInNames().ReplaceAllString(strings.ToLower(from), "-"), "-")
	if base == "" || base[0] <= '9' {
		base = "u" + base
	}
	base = base[:min(len(base), 25)]
	name := base
	for n := 2; taken(name); n++ {
		name = fmt.Sprintf("%s-%d", base, n)
	}
	return name
}

// Humans returns the names of the users that are not services, starting with those who have root on the most hosts.
// Users guessed from key comments come last, because two of them may be the same user.
func (d *Draft) Humans() []string {
	rootOn := map[string]int{}
	guessed := map[string]int{}
	for _, h := range d.holders {
		if !h.service {
			rootOn[string(h.name)] = 0
		}
		if h.guessed {
			guessed[string(h.name)] = 1
		}
	}

	for _, r := range d.roles {
		for _, name := range r.people {
			if r.root && !r.active {
				rootOn[name] += len(r.hosts)
			}
		}
	}

	return slices.SortedFunc(maps.Keys(rootOn), func(a, b string) int {
		return cmp.Or(cmp.Compare(guessed[a], guessed[b]), cmp.Compare(rootOn[b], rootOn[a]), cmp.Compare(a, b))
	})
}

func (d *Draft) note(host, format string, args ...any) {
	sentence := fmt.Sprintf(format, args...)
	d.unmapped[sentence] = append(d.unmapped[sentence], host)
}

// Unmapped returns the draft's notes for the steward. Each note names some hosts, and describes either access on them
// that was not converted or a step to take by hand.
func (d *Draft) Unmapped() []string {
	var all []string
	for _, sentence := range lists.SortedKeys(d.unmapped) {
		all = append(all, someHosts(d.unmapped[sentence])+": "+sentence)
	}
	return all
}

func someHosts(hosts []string) string {
	const named = 3
	hosts = lists.SortedSet(hosts)
	if len(hosts) > named {
		return fmt.Sprintf("%s and %d more", strings.Join(hosts[:named], ","), len(hosts)-named)
	}
	return strings.Join(hosts, ",")
}
