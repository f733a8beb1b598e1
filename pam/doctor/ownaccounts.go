package doctor

import (
	"cmp"
	"context"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
)

func checkBindings() (found []Finding) {
	unbound := accounts.Machine.Unbound()
	for _, name := range lists.SortedKeys(unbound) {
		found = append(found, finding.New(finding.BindingLost, name, "nobody can log in to the account "+name+": "+unbound[name].Error(),
			"restore that file; or remove it and run userdel "+name+"; the account is created again at its owner's next grant"))
	}
	return found
}

// maxOwnAccounts roughly limits how many users' own accounts one check queries sshd about.
const maxOwnAccounts = 64

// ownHolders describes the users who can get a grant to log in to their own account on this host.
type ownHolders struct {
	listed      []statement.Account
	inDirectory bool     // SSO users who are not in the policy are eligible too; we do not know their account names or groups
	areMade     bool     // a role creates the accounts
	groups      []string // the Unix groups that the roles give
}

func (p HostState) ownHolders() (h ownHolders) {
	doc := p.Chain.Current()
	for _, role := range doc.Roles {
		if role.OwnAccount == policy.OwnAccountNone || !role.Hosts.Selects(p.Host.Name, p.Host.Labels) {
			continue
		}
		for _, person := range doc.Members(role.AskerNames()) {
			h.listed = append(h.listed, doc.People[person].Account)
		}
		for _, group := range role.Groups {
			h.groups = append(h.groups, string(group))
		}
		h.inDirectory = h.inDirectory || len(policy.DirectoryGroups(role.AskerNames())) > 0
		h.areMade = h.areMade || role.OwnAccount == policy.OwnAccountCreate
	}

	h.listed = lists.SortedSet(h.listed)
	return h
}

func checkOwnLogins(ctx context.Context, p HostState) []Finding {
	host := p.host()
	if !host.OwnLogins && host.ListedKeys == nil {
		return nil
	}
	servers := p.servers(ctx).Servers
	if found := host.WithServers(servers).VerifyOwnLogins(); len(found) > 0 || !host.OwnLogins {
		return found
	}
	made, _ := accounts.Machine.Made() // the Findings function reports an unreadable passwd file
	return checker{host}.ownRefusals(ctx, servers, p.ownHolders(), made)
}

// ownRefusals checks whether sshd lets users log in to their personal accounts with a grant. It returns a finding only
// if sshd refuses a whole class of accounts: those of all eligible users, or all that pim-ssh would create.
func (p checker) ownRefusals(ctx context.Context, servers []sshd.Server, h ownHolders, made system.Passwd) []Finding {
	var ofListed, ofMade []refusal
	ask := func(account string, groups []string) refusal {
		return p.refusalByAll(ctx, servers, account, slices.Concat(groups, h.groups))
	}
	// The loops below stop querying sshd as soon as it admits an account. So if the last result is a refusal, all
	// results are.
	refusesAll := func(all []refusal) bool { return len(all) > 0 && all[len(all)-1].why != "" }

	var toMake []string
	if h.inDirectory {
		toMake = append(toMake, "pim-ssh-anybody")
	}
	for _, account := range made {
		toMake = append(toMake, account.Name)
	}

	for _, account := range h.listed[:min(len(h.listed), maxOwnAccounts)] {
		if !h.areMade && len(ofListed) > 0 && !refusesAll(ofListed) {
			break
		}
		if groups := groupsOf(ctx, string(account)); len(groups) == 0 {
			toMake = append(toMake, string(account))
		} else if len(ofListed) == 0 || refusesAll(ofListed) {
			ofListed = append(ofListed, ask(string(account), groups))
		}
	}

	for _, name := range toMake[:min(len(toMake), maxOwnAccounts)] {
		if h.areMade && (len(ofMade) == 0 || refusesAll(ofMade)) {
			ofMade = append(ofMade, ask(name, append(groupsOf(ctx, name), name)))
		}
	}

	closed := func(where, which string, r refusal) []Finding {
		return []Finding{finding.New(finding.OwnAccountsClosed, where, "grants cannot be used to log in to "+which+": "+r.why,
			cmp.Or(r.next, "change that setting in /etc/ssh/sshd_config or sshd_config.d; then: sshd -t && systemctl reload "+p.Platform.SSH.ShortName()))}
	}
	knowsAll := !h.inDirectory && len(h.listed) <= maxOwnAccounts
	switch {
	case ctx.Err() != nil:
	case knowsAll && refusesAll(ofListed) && (len(ofMade) == 0 || refusesAll(ofMade)):
		return closed("sshd", "users' own accounts", ofListed[0])
	case refusesAll(ofMade):
		return closed(finding.MadeAccounts, "accounts that this host creates", ofMade[0])
	}
	return nil
}
