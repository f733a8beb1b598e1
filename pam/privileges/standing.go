package privileges

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/pam/enforce/configfiles"
	"pim-ssh/pam/system"
)

// Configuration holds the settings from the policy and host.yaml that StandingPrivileges needs to classify what it
// finds.
type Configuration struct {
	Enforcing  bool
	EqualsRoot func(group string) bool // reports whether a Unix group is as good as root
	Exempt     []string                // service accounts that host.yaml exempts
	Accept     []string                // names of the findings that host.yaml accepts
	BreakGlass []string                // the break-glass accounts; their privileges are marked as such in the result
}

// collector collects the standing privileges.
type collector struct {
	Machine
	Configuration
	items      []hostprivileges.Privilege
	accounts   system.Passwd
	privileged map[string]string // maps each privileged account to the source of its privilege
	failed     []error
	stalls     stalls
	sshds      []sshdView // nil until sshdSettings first looks for servers
}

// StandingPrivileges lists who and what is privileged without a grant. If something cannot be read, it returns the rest
// with an error.
func (m Machine) StandingPrivileges(ctx context.Context, d Configuration, p Snapshot) ([]hostprivileges.Privilege, error) {
	c := &collector{Machine: m, Configuration: d, privileged: map[string]string{}, stalls: stalls{limit: m.Limits.Stall}}
	c.stalls.paths = slices.Clone(p.hung)

	var err error
	if c.accounts, err = m.readAccounts(); err != nil {
		return nil, err
	}

	c.addRootAccounts()
	c.addGroups()
	c.addSudoRules(ctx)
	c.addPolkitRules()
	c.addCloudAgents(ctx)
	c.addKeysAndPasswords(ctx)
	c.addUnpackaged(ctx, p)

	slices.SortStableFunc(c.items, func(a, b hostprivileges.Privilege) int { return strings.Compare(a.String(), b.String()) })
	return slices.CompactFunc(c.items, func(a, b hostprivileges.Privilege) bool { return a.String() == b.String() }),
		errors.Join(c.failed...)
}

func (c *collector) add(i hostprivileges.Privilege) {
	i.BreakGlass = slices.Contains(c.BreakGlass, i.Subject)
	// A password or rule that has no effect cannot be how the account was last used.
	if a, found := c.accounts.Find(i.Subject); found && i.Used.IsZero() && !i.Void {
		i.Used = c.lastUsed(a)
	}
	c.items = append(c.items, i)
}

// needsGrant reports whether this host currently requires a grant for logins to the named account.
func (c *collector) needsGrant(name string) bool {
	return c.Enforcing && slices.Contains(c.GrantOnly, name)
}

func (c *collector) addRootAccounts() {
	for _, a := range c.accounts {
		if a.UID != 0 {
			continue
		}
		c.privileged[a.Name] = "uid 0"
		if a.Name != "root" {
			c.add(hostprivileges.Privilege{Kind: hostprivileges.KindUID0, Subject: a.Name, Detail: "home " + a.Home + ", shell " + a.Shell})
		}
	}
}

// sudoGroups are the groups that give privileges only through sudo and polkit rules.
var sudoGroups = []string{"sudo", "wheel", "admin"}

func (c *collector) addGroups() {
	groups, err := c.readGroups()
	if err != nil {
		c.failed = append(c.failed, err)
	}

	for _, g := range groups {
		if !c.EqualsRoot(g.Name) {
			continue
		}
		members := slices.Clone(g.Members)
		for _, a := range c.accounts {
			if a.GID == g.GID && a.UID != 0 {
				members = lists.AppendNew(members, a.Name)
			}
		}

		for _, member := range members {
			a, found := c.accounts.Find(member)
			if found && a.UID == 0 {
				continue
			}
			detail := "equals root"
			if slices.Contains(sudoGroups, g.Name) {
				detail = hostprivileges.BySudoRules
			} else {
				c.privileged[member] = "group " + g.Name
			}
			c.add(hostprivileges.GroupPrivilege(member, g.Name, detail))
		}
	}
}

func (c *collector) addSudoRules(ctx context.Context) {
	read, err := c.readSudoers(ctx, c.hasBasicSudo(ctx))
	c.failed = append(c.failed, err)
	host := hostprivileges.Host{Defaults: read.defaults}
	host.Accounts, _ = c.inventoryAccounts() // other steps of the scan report these errors

	// Treat every account that is excepted from our deny-all rule as privileged. Even if it has no rule in sudoers, it
	// may have one in a directory service.
	for _, account := range read.kept {
		c.privileged[account] = "sudo"
		c.add(hostprivileges.Privilege{Kind: hostprivileges.KindExempt, Subject: account, Detail: "keeps its own sudo rules"})
	}

	var effective []hostprivileges.SudoRule
	for _, r := range read.rules {
		a, found := c.accounts.Find(r.Who)
		grants := strings.HasPrefix(r.File, configfiles.GrantRulesDir+"/g-")
		commands := strings.Join(r.Commands, ", ")
		if commands == "!ALL" || grants || (found && a.UID == 0) || r.Who == "#0" {
			continue
		}

		ask := ""
		others := host.OthersPassword(r.SudoRule)
		switch {
		case !r.Password:
			ask = "NOPASSWD: "
		case others != "":
			ask = "with " + others + ": "
		}
		i := hostprivileges.SudoPrivilege(r.Who, strings.Join(r.As, ", "), ask+commands, r.File)
		i.Since = r.since

		for _, a := range host.Accounts {
			if slices.Contains(read.kept, a.Name) && r.Names(a) != hostprivileges.No { // the rule may name the account through a group
				c.add(hostprivileges.Privilege{Kind: hostprivileges.KindExempt, Subject: a.Name, Detail: i.Detail, Since: i.Since})
			}
		}

		switch {
		case slices.Contains(read.kept, r.Who), c.Enforcing && r.File == configfiles.SudoersDropIn && slices.Contains(c.Exempt, r.Who):
			i.Kind = hostprivileges.KindExempt
		case c.Enforcing && r.File == configfiles.SudoersDropIn && slices.Contains(c.BreakGlass, r.Who):
			// Our deny-all rule overrides earlier rules. The break-glass rule comes after it, and so stays in effect.
		case c.Enforcing && !strings.HasPrefix(r.File, "/run/pim-ssh/"):
			i.Void = true
		case others == "":
			c.markRuleHolders(r.Who)
			effective = append(effective, r.SudoRule)
		}
		c.add(i)
	}

	for _, r := range effective { // also mark accounts that match through ALL, a numeric id or their primary group
		for _, a := range host.Accounts {
			if c.privileged[a.Name] == "" && r.Names(a) == hostprivileges.Yes {
				c.privileged[a.Name] = "sudo, as " + r.Who
			}
		}
	}
}

// markRuleHolders marks the user that a sudo rule names as privileged. For a "%group", it marks the group's members.
func (c *collector) markRuleHolders(who string) {
	name, isGroup := strings.CutPrefix(who, "%")
	if !isGroup {
		c.privileged[who] = "sudo"
		return
	}

	groups, _ := c.readGroups() // addGroups has reported the error
	for _, g := range groups {
		if g.Name != name {
			continue
		}
		for _, member := range g.Members {
			c.privileged[member] = "sudo, by group " + name
		}
	}
}

// addKeysAndPasswords adds the keys and passwords that open privileged accounts.
func (c *collector) addKeysAndPasswords(ctx context.Context) {
	passwords, err := c.passwords()
	if err != nil {
		c.failed = append(c.failed, err)
	}

	for _, a := range c.accounts {
		by, powerful := c.privileged[a.Name]
		if !powerful && !slices.Contains(c.GrantOnly, a.Name) {
			continue
		}
		if by == "" {
			by = "roles reach it"
		}

		if p := passwords[a.Name]; p.Usable {
			i := hostprivileges.Privilege{Kind: hostprivileges.KindPassword, Subject: a.Name, Detail: p.description() + "; " + by,
				Void: c.needsGrant(a.Name)}
			if p.Changed > 0 {
				i.Since = time.Unix(int64(p.Changed)*86400, 0)
			}
			c.add(i)
		}
		c.addLogins(ctx, a, by)
	}
}

// text reads a file that may belong to somebody else, if it is not too long.
func (c *collector) text(path string) ([]byte, fs.FileInfo, error) {
	type file struct {
		text []byte
		info fs.FileInfo
	}
	f, err := c.stalls.guarded(path, func() (f file, err error) {
		f.text, f.info, err = c.readLimited(path)
		return f, err
	})
	return f.text, f.info, err
}

func (m Machine) readLimited(path string) ([]byte, fs.FileInfo, error) {
	f, info, err := openFile(path)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	if info.Size() > m.Limits.Bytes {
		return nil, nil, fmt.Errorf("file too large: %d bytes, the limit is %d", info.Size(), m.Limits.Bytes)
	}
	text, err := io.ReadAll(io.LimitReader(f, m.Limits.Bytes))
	return text, info, err
}

// addUnpackaged adds setuid files and files with capabilities that belong to no package.
func (c *collector) addUnpackaged(ctx context.Context, p Snapshot) {
	if len(p.States) == 0 {
		return
	}
	db, err := c.readPackages(ctx)
	if err != nil {
		c.failed = append(c.failed, err)
	}

	for path, e := range p.States {
		if (e.Kind != setuidFile && e.Kind != capabilityFile) || db.files[usrMerged(path)].pkg != "" {
			continue
		}
		i := hostprivileges.Privilege{Kind: hostprivileges.Kind(e.Kind), Subject: path, Detail: e.Detail + ", of no package"}
		if info, err := os.Lstat(c.path(path)); err == nil {
			i.Since = info.ModTime()
		}
		c.add(i)
	}
}

// lastUsed returns when an account last logged in (by lastlog) or last used sudo in this boot (by sudo's timestamps).
func (c *collector) lastUsed(a system.Account) time.Time {
	var last time.Time
	if info, err := os.Stat(c.path("/run/sudo/ts/" + a.Name)); err == nil {
		last = info.ModTime()
	}

	f, err := os.Open(c.path("/var/log/lastlog"))
	if err != nil {
		return last
	}
	defer f.Close()

	const size = 292 // the size of struct lastlog on 64-bit Linux: seconds, line, host
	var seconds [4]byte
	if _, err := f.ReadAt(seconds[:], int64(a.UID)*size); err == nil {
		if at := time.Unix(int64(binary.LittleEndian.Uint32(seconds[:])), 0); at.Unix() > 0 && at.After(last) {
			last = at
		}
	}
	return last
}
