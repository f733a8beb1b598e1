package doctor

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/system"
	"pim-ssh/pam/system/sshd"
)

func checkBindings() (found []Finding) {
	unbound := accounts.Machine.Unbound()
	for _, name := range slices.Sorted(maps.Keys(unbound)) {
		found = append(found, finding.New(finding.BindingLost, name, "nobody can log in to the account "+name+": "+unbound[name].Error(),
			"restore that file; or remove it and run userdel "+name+"; the account is created again at its owner's next grant"))
	}
	return found
}

// maxOwnAccounts is about how many accounts sshd is asked for one finding.
const maxOwnAccounts = 64

// ownHolders are those whose own accounts the roles of a host open.
type ownHolders struct {
	listed      []statement.Account
	inDirectory bool     // others too, whose accounts and groups are not known
	areMade     bool     // a role makes the accounts
	groups      []string // that the roles give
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
	h.listed = slices.Compact(slices.Sorted(slices.Values(h.listed)))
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
	made, _ := accounts.Machine.Made() // Findings reports a passwd that cannot be read
	return checker{host}.ownRefusals(ctx, servers, p.ownHolders(), made)
}

// ownRefusals finds that sshd refuses the own account of each holder, or each account that the host would make.
func (p checker) ownRefusals(ctx context.Context, servers []sshd.Server, h ownHolders, made system.Passwd) []Finding {
	var ofListed, ofMade []refusal
	ask := func(account string, groups []string) refusal {
		return p.refusalByAll(ctx, servers, account, slices.Concat(groups, h.groups))
	}
	// sshd is asked no more once it has admitted one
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
