package draft

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
)

// Options correct what the draft guesses.
type Options struct {
	People, Services []string // accounts
}

// Draft is the access of a fleet in the terms of a policy.
type Draft struct {
	Options
	holders    map[string]*holder        // by account
	owners     map[statement.Key]*holder // of each key
	roles      map[string]*role          // by what they give to whom
	exempt     map[string][]*exemption   // by host
	exemptKeys map[string][]exemptKey    // by host
	shared     map[string]bool           // accounts that roles give
	unmapped   map[string][]string       // the hosts of each sentence

	accounts     map[string]bool                   // of all hosts
	sharedByKeys map[string]bool                   // accounts that are no person's by the keys in them
	allowed      map[string]map[string][]allowance // by host and account
	loginPeople  map[string]map[string][]string    // by host and shared account
}

// holder is an account with keys of its own: a person's, or a service's.
type holder struct {
	name    statement.Person
	account string
	service bool
	guessed bool                     // from the comment of a key in a shared account; no host has their account
	keys    map[statement.Key]string // with where it was found first
}

// New drafts the access of hosts, whose names differ.
func New(hosts []hostprivileges.Host, options Options) *Draft {
	d := &Draft{Options: options, holders: map[string]*holder{}, owners: map[statement.Key]*holder{},
		roles: map[string]*role{}, exempt: map[string][]*exemption{}, exemptKeys: map[string][]exemptKey{},
		shared: map[string]bool{}, accounts: map[string]bool{}, sharedByKeys: map[string]bool{},
		allowed: map[string]map[string][]allowance{}, loginPeople: map[string]map[string][]string{},
		unmapped: map[string][]string{}}
	for _, host := range hosts {
		d.judgeSudo(host)
	}
	hosts = d.withoutExpired(hosts) // only now, because sudo runs commands as an expired account too
	d.findSharedByKeys(hosts)
	d.findHolders(hosts, false)
	d.findTeams(hosts)
	d.findHolders(hosts, true) // after the people: a person's key in a service's account stays the person's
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

// withoutExpired leaves out the accounts of people who have left, and notes the names of all accounts.
func (d *Draft) withoutExpired(hosts []hostprivileges.Host) []hostprivileges.Host {
	hosts = slices.Clone(hosts)
	for i, host := range hosts {
		hosts[i].Accounts = slices.DeleteFunc(slices.Clone(host.Accounts), func(a hostprivileges.Account) bool {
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

// isService guesses whether no single person owns an account.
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

// isAsForRoles reports whether an option of a key forbids only what the roles of a draft forbid too.
func isAsForRoles(option string) bool {
	return slices.Contains([]string{"no-port-forwarding", "no-agent-forwarding", "no-x11-forwarding", "no-user-rc"},
		strings.ToLower(option))
}

// usableKey refuses a key that sshd refuses, and one with options: in a policy it would be free of them.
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

// accountOf returns the account of a name in the draft, or "".
func (d *Draft) accountOf(name string) string {
	for _, h := range d.holders {
		if string(h.name) == name {
			return h.account
		}
	}
	return ""
}

var notInNames = text.LazyRegexp(`[^a-z0-9]+`)

// freeName makes a name that fits people, groups and roles, and is not taken.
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

// Humans returns the names of the people who are no services: first those who are root on most hosts, and last
// those who are guessed, because two of them may be one.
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

// Unmapped returns a sentence for each thing that the draft leaves out, or that the steward has to do.
func (d *Draft) Unmapped() []string {
	var all []string
	for _, sentence := range slices.Sorted(maps.Keys(d.unmapped)) {
		all = append(all, someHosts(d.unmapped[sentence])+": "+sentence)
	}
	return all
}

func someHosts(hosts []string) string {
	const named = 3
	hosts = set(hosts)
	if len(hosts) > named {
		return fmt.Sprintf("%s and %d more", strings.Join(hosts[:named], ","), len(hosts)-named)
	}
	return strings.Join(hosts, ",")
}

func set(words []string) []string { return slices.Compact(slices.Sorted(slices.Values(words))) }
