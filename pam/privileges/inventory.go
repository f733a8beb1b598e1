package privileges

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/inventory"
	"pim-ssh/pam/sudoers"
)

// Inventory returns all accounts with their keys and all sudo rules. If something cannot be read, it returns the rest
// with an error.
func (m Machine) Inventory(ctx context.Context) (inventory.Host, error) {
	accounts, errAccounts := m.readAccounts()
	groups, errGroups := m.readGroups()
	rules, errRules := m.readSudoRules(ctx)
	passwords, errShadow := m.passwords()
	c := &collector{Machine: m, failed: []error{errAccounts, errGroups, errRules, errShadow}}
	host := inventory.Host{Host: strings.ToLower(m.Hostname)}
	for _, a := range accounts {
		expires := passwords[a.Name].Expires
		account := inventory.Account{Name: a.Name, UID: a.UID, Expired: !expires.IsZero() && expires.Before(m.Now())}
		for _, g := range groups {
			if g.GID == a.GID || slices.Contains(g.Members, a.Name) {
				account.Groups = append(account.Groups, g.Name)
			}
		}
		if !RefusesLogins(a.Shell) {
			c.eachKey(ctx, a, func(_ ssh.PublicKey, key inventory.Key, _ time.Time) {
				account.Keys = append(account.Keys, key)
			})
		}
		host.Accounts = append(host.Accounts, account)
	}
	for _, r := range rules {
		if !strings.HasPrefix(r.File, "/run/pim-ssh/") && !r.spec.DeniesAll() {
			host.Sudo = append(host.Sudo, inventory.SudoRule{File: r.File, Who: r.Who, As: strings.Split(r.As, ", "),
				Commands: itemTexts(r.part.Commands), Password: r.Password, Limits: m.limitsOf(r)})
		}
	}
	return host, errors.Join(c.failed...)
}

// RefusesLogins reports whether a shell is one that runs nothing.
func RefusesLogins(shell string) bool {
	return strings.HasSuffix(shell, "/nologin") || strings.HasSuffix(shell, "/false")
}

func itemTexts(items []sudoers.Item) []string {
	var texts []string
	for _, item := range items {
		texts = append(texts, item.String())
	}
	return texts
}

func (m Machine) limitsOf(r sudoRule) []string {
	var limits []string
	short, _, _ := strings.Cut(m.Hostname, ".")
	here := func(host string) bool { return host == "ALL" || host == short || host == m.Hostname }
	if hosts := sudoers.FormatItems(r.spec.Hosts); strings.Contains(hosts, "!") ||
		!slices.ContainsFunc(itemTexts(r.spec.Hosts), here) {
		limits = append(limits, "hosts "+hosts)
	}
	if users := sudoers.FormatItems(r.spec.Users); strings.Contains(users, "!") {
		limits = append(limits, "users "+users)
	}
	for _, name := range []string{"noexec", "notbefore", "notafter", "runchroot", "intercept", "sha224", "sha256",
		"sha384", "sha512"} {
		if slices.ContainsFunc(slices.Concat(r.part.Options, r.part.Commands),
			func(item sudoers.Item) bool { return item[name] != nil && item[name] != false }) {
			limits = append(limits, name)
		}
	}
	return limits
}
