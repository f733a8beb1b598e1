package privileges

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/pam/system"
)

// Inventory returns all accounts with their keys and all sudo rules. If something cannot be read, it returns the rest
// with an error.
func (m Machine) Inventory(ctx context.Context) (hostprivileges.Host, error) {
	accounts, errAccounts := m.inventoryAccounts()
	basic := m.hasBasicSudo(ctx)
	read, errRules := m.readSudoers(ctx, basic)
	doubts, errSources := m.doubtsOnAllRules(ctx, basic)
	c := &collector{Machine: m, failed: []error{errAccounts, errRules, errSources}, stalls: stalls{limit: m.Limits.Stall}}
	c.accounts, _ = m.readAccounts() // inventoryAccounts has already returned any error in reading this file

	host := hostprivileges.Host{Host: strings.ToLower(m.Hostname), Format: hostprivileges.Format, Defaults: read.defaults}
	for _, a := range accounts {
		if line, _ := c.accounts.Find(a.Name); !RefusesLogins(line.Shell) {
			a.Groups, a.GIDs = m.withDirectoryGroups(a)
			a.Keys = c.annotatedKeys(ctx, line, a.Groups)
		}
		host.Accounts = append(host.Accounts, a)
	}

	for _, r := range read.rules {
		if strings.HasPrefix(r.File, "/run/pim-ssh/") || r.deniesAll || strings.HasPrefix(r.Who, "!") {
			continue
		}
		r.Limits = append(r.Limits, doubts...)
		host.Sudo = append(host.Sudo, r.SudoRule)
	}
	return host, errors.Join(c.failed...)
}

// inventoryAccounts returns the accounts of /etc/passwd without their keys.
func (m Machine) inventoryAccounts() ([]hostprivileges.Account, error) {
	accounts, errAccounts := m.readAccounts()
	groups, errGroups := m.readGroups()
	passwords, errShadow := m.passwords()
	shells, _ := os.ReadFile(m.path("/etc/shells")) // if the file is missing, every shell counts as unlisted

	var all []hostprivileges.Account
	for _, a := range accounts {
		password, has := passwords[a.Name]
		account := hostprivileges.Account{Name: a.Name, UID: a.UID, GIDs: []uint32{a.GID}, NoPassword: has && !password.Usable,
			Expired:       !password.Expires.IsZero() && password.Expires.Before(m.Now()),
			UnlistedShell: !slices.Contains(strings.Split(string(shells), "\n"), a.Shell)}
		for _, g := range groups {
			if g.GID == a.GID || slices.Contains(g.Members, a.Name) {
				account.Groups = append(account.Groups, g.Name)
			}
			if g.GID != a.GID && slices.Contains(g.Members, a.Name) {
				account.GIDs = append(account.GIDs, g.GID)
			}
		}
		all = append(all, account)
	}
	return all, errors.Join(errAccounts, errGroups, errShadow)
}

// withDirectoryGroups returns an account's group names and gids, including those from a directory service such as LDAP.
// It adds no group that is defined in /etc/group, because the account may have such a group only temporarily, through a
// grant.
func (m Machine) withDirectoryGroups(a hostprivileges.Account) ([]string, []uint32) {
	if !m.isThisMachine() {
		return a.Groups, a.GIDs
	}

	local, _ := m.readGroups()
	ids, _ := (&user.User{Username: a.Name, Gid: fmt.Sprint(a.GIDs[0])}).GroupIds() // on error there are no extra groups, as for sudo
	for _, id := range ids {
		gid, err := strconv.ParseUint(id, 10, 32)
		if err != nil || slices.ContainsFunc(local, func(g unixGroup) bool { return g.GID == uint32(gid) }) {
			continue
		}
		if group, err := user.LookupGroupId(id); err == nil {
			a.Groups = append(a.Groups, group.Name)
			a.GIDs = append(a.GIDs, uint32(gid))
		}
	}
	return a.Groups, a.GIDs
}

// isThisMachine reports whether m is the live system rather than a test directory. Only then do running processes and
// the name service apply.
func (m Machine) isThisMachine() bool { return m.Root == "/" }

// doubtsOnAllRules checks whether sudo may use different rules from those that we parsed, for example because it gets
// them from LDAP. It returns notes that the caller adds to every rule's Limits, and an error that explains the problem.
func (m Machine) doubtsOnAllRules(ctx context.Context, basic bool) ([]string, error) {
	if basic {
		if _, err := system.Run(ctx, nil, m.Platform.Sudo.Visudo, "-c"); err != nil {
			return []string{"the lines that this sudo skips"}, err
		}
		return nil, nil
	}
	sources, err := m.sudoersSources()
	if !slices.Contains(sources, "files") {
		return []string{"nsswitch.conf"}, err
	}
	return nil, err
}

// sudoersSources returns where sudo looks for rules, and an error if that is not only in files.
func (m Machine) sudoersSources() ([]string, error) {
	text, _ := os.ReadFile(m.path("/etc/nsswitch.conf")) // if the file is missing, sudo uses only files
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		rest, found := strings.CutPrefix(strings.TrimSpace(line), "sudoers:")
		if sources := strings.Fields(rest); found && len(sources) > 0 && !slices.Equal(sources, []string{"files"}) {
			return sources, fmt.Errorf("/etc/nsswitch.conf: sudo takes rules from %s, and only files were read",
				strings.Join(sources, " "))
		}
	}
	return []string{"files"}, nil
}

// RefusesLogins reports whether a shell is one that runs nothing.
func RefusesLogins(shell string) bool {
	return strings.HasSuffix(shell, "/nologin") || strings.HasSuffix(shell, "/false")
}
