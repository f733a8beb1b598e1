package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/accounts"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system"
)

// printUnlistedLogins lists the recent logins that listed_keys_only refuses.
func (f hostPlan) printUnlistedLogins(ctx context.Context, w io.Writer, when string) {
	if f.plan.ListedKeys == nil {
		return
	}
	passwd, _ := system.ReadPasswd(system.PasswdFile) // on an error, no account counts as local
	isLocal := func(account statement.Account) bool {
		_, local := passwd.Find(string(account))
		_, notNoted := os.Lstat(filepath.Join(accounts.Machine.Noted, string(account)))
		return local && notNoted != nil
	}

	seen := countUnlistedLogins(recentLogins(ctx), f.plan, isLocal)
	if isBrief && len(seen) == 0 {
		return
	}
	fmt.Fprintf(w, "\n"+
		"users' own accounts accept only keys that the policy lists; recent logins that are refused %s: %d\n", when, len(seen))
	for _, l := range byCount(seen)[:min(len(seen), maxShown)] {
		fmt.Fprintf(w, "  ssh as %s by %s, %s\n", l.account, l.how, countText(seen[l]))
	}
}

// countUnlistedLogins counts the past logins in sshd's journal that listed_keys_only would refuse, because they did not
// use a key that the policy lists.
func countUnlistedLogins(journal string, p configfiles.Plan, isLocal func(statement.Account) bool) map[login]int {
	seen := map[login]int{}
	named := p.ListedKeyAccounts()
	services := p.ServiceAccounts()
	for line := range strings.Lines(journal) {
		m := sshdAcceptedHow.FindStringSubmatch(line)
		if m == nil {
			continue
		}

		method := m[1]
		account := statement.Account(hostprivileges.Escape(m[2]))
		fingerprint := m[3]
		_, isNamed := slices.BinarySearch(named, account)
		fromDirectory := p.ListedKeys.Directory && !isLocal(account) && !slices.Contains(services, account) &&
			!slices.Contains(p.GrantOnly, account)
		keys := slices.Clone(p.ListedKeys.Keys[account])
		for _, k := range p.ExemptKeys {
			if k.Account == account {
				keys = append(keys, k.Key)
			}
		}

		isListed := m[4] == "" && slices.ContainsFunc(keys, func(k statement.Key) bool { return k.Fingerprint() == fingerprint })
		byGrant := slices.ContainsFunc(p.CAs, func(ca statement.Key) bool { return strings.HasSuffix(m[4], ca.Fingerprint()) })
		if (isNamed || fromDirectory) && !isListed && !byGrant {
			seen[login{account, hostprivileges.Escape(strings.TrimSpace(method + " " + fingerprint))}]++
		}
	}
	return seen
}
