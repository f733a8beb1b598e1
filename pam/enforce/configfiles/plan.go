package configfiles

import (
	"maps"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
)

// Plan is what one host must enforce. The zero Plan has no grant-only accounts and trusts no CA.
type Plan struct {
	Platform Platform
	// The accounts that require a grant, because a role on this host logs in or runs commands as them; sorted, unique.
	GrantOnly []statement.Account
	Logins    []statement.Account // the subset of GrantOnly that a role logs in as
	SudoFrom  []statement.Account // the shared accounts from which users run sudo (a role's sudo_from); a subset of GrantOnly
	People    []statement.Account // the own accounts of the policy's users: sorted, unique
	CAs       []statement.Key     // the brokers' CA keys: sorted, unique
	AllCAs    []statement.Key     // the CA keys of all revisions: sorted, unique
	Permit    []policy.Permission // the SSH features that any role on this host permits

	GrantKeys  statement.KeyType  // the type of key that clients generate for grants
	Console    policy.ConsoleMode // whether root's password opens the console
	Breakglass *policy.Breakglass // nil if the policy has no break-glass custodians

	PeoplesKeys  []statement.Key // the keys of all users in the policy, unsorted
	HasDirectory bool            // SSO users whose accounts are not in People may also hold grants

	OwnLogins  bool        // a role here lets users log in to their own accounts
	ListedKeys *ListedKeys // nil if own accounts are not limited to listed keys

	RecordsLogins bool // a role here records its logins

	Exempt     []Exempt           // from host.yaml
	ExemptKeys []policy.ExemptKey // from host.yaml
	Accept     []string           // from host.yaml: the names of accepted findings

	CAFileShared    bool // sshd trusts CAFile for other accounts too, so its keys are commented out
	OwnMaxAuthTries bool // the administrator has set MaxAuthTries, so we keep it
	OwnLogLevel     bool // the administrator's LogLevel is more verbose than ours, so we keep it

	// OwnCertificates says where the administrator has configured certificates for sshd. It is empty if there are none.
	OwnCertificates string
	OwnAuthMethods  bool // the administrator has set AuthenticationMethods, so we keep it

	UnknownSudoSettings []string // the entries of SudoSettings() that this host's sudo does not support
}

// For returns the plan for the host with this name and these operator-signed labels. It does not include the settings
// from host.yaml.
func For(platform Platform, doc *policy.Document, name statement.HostName, labels map[string]string) Plan {
	p := Plan{Platform: platform, CAs: doc.CAKeys(), GrantKeys: doc.GrantKeyType(), Console: doc.Console,
		Breakglass: doc.Breakglass}
	for _, role := range doc.Roles {
		if role.Hosts.Selects(name, labels) {
			p.GrantOnly = append(p.GrantOnly, role.GrantOnlyAccounts()...)
			p.Logins = append(p.Logins, role.Accounts...)
			if role.SudoFrom != "" {
				p.SudoFrom = lists.SortedSet(append(p.SudoFrom, role.SudoFrom))
			}
			p.Permit = append(p.Permit, role.Permit...)
			p.OwnLogins = p.OwnLogins || role.OwnAccount != policy.OwnAccountNone
			p.RecordsLogins = p.RecordsLogins ||
				(role.Record != policy.RecordNone && (len(role.Accounts) > 0 || role.OwnAccount != policy.OwnAccountNone))
		}
	}

	for person := range maps.Values(doc.People) {
		if person.Account != "" { // some users have no account, such as an HR system that only blocks users
			p.People = append(p.People, person.Account)
		}
		p.PeoplesKeys = append(p.PeoplesKeys, person.Keys...)
	}

	p.HasDirectory = doc.HasDirectoryAccounts()
	p.GrantOnly = lists.SortedSet(p.GrantOnly)
	p.People = lists.SortedSet(p.People)
	p.Permit = lists.SortedSet(p.Permit)
	p.Logins = lists.SortedSet(p.Logins)
	return p
}

// WithAliases extends the accounts that require a grant to all other account names with the same uids. For example, a
// second account with uid 0 is root too (compare CVE-2024-9313 in authd).
func (p Plan) WithAliases(uids map[statement.Account]uint32) Plan {
	p.GrantOnly = withAliases(p.GrantOnly, uids)
	p.Logins = withAliases(p.Logins, uids)
	return p
}

func withAliases(accounts []statement.Account, uids map[statement.Account]uint32) []statement.Account {
	listed := map[uint32]bool{}
	for _, account := range accounts {
		if uid, exists := uids[account]; exists {
			listed[uid] = true
		}
	}
	all := slices.Clone(accounts)
	for account, uid := range uids {
		if listed[uid] {
			all = append(all, account)
		}
	}
	return lists.SortedSet(all)
}

// Accepts reports whether host.yaml accepts a finding, and the finding is of a kind that can be accepted.
func (p Plan) Accepts(f finding.Finding) bool {
	return f.IsAcceptable() && slices.Contains(p.Accept, f.Name())
}

// header is the first line of our files. It must not be reworded: Verify compares the files that an earlier release
// wrote byte for byte.
const header = "# Written by pim-hostd enforce from the signed policy; pim-hostd observe takes it away. Changes here are undone.\n"

// NeedrestartDropIn is our configuration file for the needrestart tool. The Needrestart constant is its content.
const NeedrestartDropIn = "/etc/needrestart/conf.d/pim-ssh.conf"

// Needrestart is our configuration for the needrestart tool, which restarts services after package upgrades. It
// excludes the systemd units of grants and break-glass logins, because a restart would kill their sessions.
const Needrestart = header + `$nrconf{override_rc}{qr(^pim-(g-|breakglass))} = 0;` + "\n"
