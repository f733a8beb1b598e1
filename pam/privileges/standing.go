package privileges

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/pam/inventory"
	"pim-ssh/pam/plan"
	"pim-ssh/pam/sshd"
	"pim-ssh/pam/system"
)

// StandingPrivilege is one privilege that needs no grant.
type StandingPrivilege struct {
	// a closed set: uid 0, sudo rule, polkit rule, exempt, group, key, password, setuid, capability, break-glass
	What    string    `json:"what"`
	Subject string    `json:"subject"`        // an account, a group or a path
	Detail  string    `json:"detail"`         // in words
	Since   time.Time `json:"since,omitzero"` // last change of the file that gives it; zero: unknown
	Used    time.Time `json:"used,omitzero"`  // when the account last logged in or used sudo; zero: unknown
}

// Text returns "what: subject: detail". It stays the same as long as the privilege exists.
func (i StandingPrivilege) Text() string { return formatLine(i.What, i.Subject, i.Detail) }

// Configuration says what the host's policy and host.yaml mean for privileges.
type Configuration struct {
	Enforcing  bool
	EqualsRoot func(group string) bool // reports whether a Unix group is as good as root
	Exempt     []string                // service accounts that host.yaml exempts
	BreakGlass []string                // accounts that custodians enter by: they are listed as break-glass
}

// IneffectiveNote marks a privilege that has no effect while this host enforces.
const IneffectiveNote = "void while this host enforces"

// collector collects the standing privileges.
type collector struct {
	Machine
	Configuration
	items      []StandingPrivilege
	accounts   []system.Account
	privileged map[string]string // accounts with an effective privilege, and which one
	failed     []error
}

// StandingPrivileges lists who and what is privileged without a grant. If something cannot be read, it returns the rest
// with an error.
func (m Machine) StandingPrivileges(ctx context.Context, d Configuration, p Snapshot) ([]StandingPrivilege, error) {
	n := &collector{Machine: m, Configuration: d, privileged: map[string]string{}}
	var err error
	if n.accounts, err = m.Accounts(); err != nil {
		return nil, err
	}
	n.addRootAccounts()
	n.addGroups()
	n.addSudoRules(ctx)
	n.addPolkitRules()
	n.addKeysAndPasswords(ctx)
	n.addUnpackaged(p)
	slices.SortStableFunc(n.items, func(a, b StandingPrivilege) int { return strings.Compare(a.Text(), b.Text()) })
	return slices.CompactFunc(n.items, func(a, b StandingPrivilege) bool { return a.Text() == b.Text() }),
		errors.Join(n.failed...)
}

func (n *collector) add(i StandingPrivilege) {
	if slices.Contains(n.BreakGlass, i.Subject) {
		i.What, i.Detail = "break-glass", i.What+": "+i.Detail
	}
	if a, found := n.account(i.Subject); found && i.Used.IsZero() {
		i.Used = n.lastUsed(a)
	}
	n.items = append(n.items, i)
}

func (n *collector) account(name string) (system.Account, bool) {
	i := slices.IndexFunc(n.accounts, func(a system.Account) bool { return a.Name == name })
	if i < 0 {
		return system.Account{}, false
	}
	return n.accounts[i], true
}

// needsGrant reports whether only a grant opens the account.
func (n *collector) needsGrant(name string) bool {
	return n.Enforcing && slices.Contains(n.GrantOnly, name)
}

func (n *collector) addRootAccounts() {
	for _, a := range n.accounts {
		if a.UID != 0 {
			continue
		}
		n.privileged[a.Name] = "uid 0"
		if a.Name != "root" {
			n.add(StandingPrivilege{What: "uid 0", Subject: a.Name, Detail: "home " + a.Home + ", shell " + a.Shell})
		}
	}
}

// sudoGroups have no privilege but the rules of sudo and polkit for them.
var sudoGroups = []string{"sudo", "wheel", "admin"}

func (n *collector) addGroups() {
	groups, err := n.Groups()
	if err != nil {
		n.failed = append(n.failed, err)
	}
	for _, g := range groups {
		if !n.EqualsRoot(g.Name) {
			continue
		}
		members := slices.Clone(g.Members)
		for _, a := range n.accounts {
			if a.GID == g.GID && a.UID != 0 && !slices.Contains(members, a.Name) {
				members = append(members, a.Name)
			}
		}
		for _, member := range members {
			a, found := n.account(member)
			if found && a.UID == 0 {
				continue
			}
			detail := "equals root"
			if slices.Contains(sudoGroups, g.Name) {
				detail = "what sudo's rules say of it"
			} else {
				n.privileged[member] = "group " + g.Name
			}
			n.add(StandingPrivilege{What: "group", Subject: member, Detail: g.Name + ", " + detail})
		}
	}
}

func (n *collector) addSudoRules(ctx context.Context) {
	rules, err := n.Rules(ctx)
	if err != nil {
		n.failed = append(n.failed, err)
	}
	for _, r := range rules {
		a, found := n.account(r.Who)
		grants := strings.HasPrefix(r.File, "/run/pim-ssh/sudoers.d/g-")
		if r.Commands == "!ALL" || grants || found && a.UID == 0 || r.Who == "#0" {
			continue
		}
		ask := ""
		if !r.Password {
			ask = "NOPASSWD: "
		}
		i := StandingPrivilege{What: "sudo rule", Subject: r.Who, Detail: "(" + r.As + ") " + ask + r.Commands +
			", in " + r.File, Since: r.Since}
		switch {
		case n.Enforcing && filepath.Base(r.File) == "zz-pim-ssh" && slices.Contains(n.Exempt, r.Who):
			i.What = "exempt"
		case n.Enforcing && !strings.HasPrefix(r.File, "/run/pim-ssh/"):
			i.Detail += ", " + IneffectiveNote
		default:
			n.markRuleHolders(r.Who)
		}
		n.add(i)
	}
}

// markRuleHolders marks the accounts of an effective sudo rule as privileged.
func (n *collector) markRuleHolders(who string) {
	name, isGroup := strings.CutPrefix(who, "%")
	if !isGroup {
		n.privileged[who] = "sudo"
		return
	}
	groups, _ := n.Groups() // addGroups has reported the error
	for _, g := range groups {
		if g.Name != name {
			continue
		}
		for _, member := range g.Members {
			n.privileged[member] = "sudo, by group " + name
		}
	}
}

// addKeysAndPasswords adds the keys and passwords that open privileged accounts.
func (n *collector) addKeysAndPasswords(ctx context.Context) {
	passwords, err := n.passwords()
	if err != nil {
		n.failed = append(n.failed, err)
	}
	for _, a := range n.accounts {
		by, powerful := n.privileged[a.Name]
		if !powerful && !slices.Contains(n.GrantOnly, a.Name) {
			continue
		}
		if by == "" {
			by = "roles reach it"
		}
		void := ""
		if n.needsGrant(a.Name) {
			void = ", " + IneffectiveNote
		}
		if p := passwords[a.Name]; p.Usable {
			i := StandingPrivilege{What: "password", Subject: a.Name, Detail: p.description() + "; " + by + void}
			if p.Changed > 0 {
				i.Since = time.Unix(int64(p.Changed)*86400, 0)
			}
			n.add(i)
		}
		n.addKeys(ctx, a, by)
	}
}

// addKeys adds the keys that sshd accepts for the account.
func (n *collector) addKeys(ctx context.Context, a system.Account, by string) {
	n.eachKey(ctx, a, func(key ssh.PublicKey, line inventory.Key, changed time.Time) {
		detail := fmt.Sprintf("%s %s %s, in %s; %s", key.Type(), ssh.FingerprintSHA256(key), line.Comment,
			line.File, by)
		n.add(StandingPrivilege{What: "key", Subject: a.Name, Detail: detail, Since: changed})
	})
}

func (n *collector) eachKey(ctx context.Context, a system.Account, visit func(ssh.PublicKey, inventory.Key, time.Time)) {
	files, err := n.keyFiles(ctx, a)
	if err != nil {
		n.failed = append(n.failed, err)
	}
	for _, file := range files {
		text, info, err := n.text(n.path(file))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			n.failed = append(n.failed, fmt.Errorf("%s: %w", file, err))
			continue
		}
		for line := range strings.Lines(string(text)) {
			key, comment, options, _, err := ssh.ParseAuthorizedKey([]byte(line))
			if err != nil {
				continue // a comment, or a line that sshd ignores
			}
			written := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
			visit(key, inventory.Key{Key: written, Comment: comment, Options: options, File: file}, info.ModTime())
		}
	}
}

// text reads a file that may belong to somebody else, if it is not too long.
func (n *collector) text(path string) ([]byte, fs.FileInfo, error) {
	f, info, err := openFile(path)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	if info.Size() > n.Limits.Bytes {
		return nil, nil, fmt.Errorf("it has %d bytes, which is too much to read", info.Size())
	}
	text, err := io.ReadAll(io.LimitReader(f, n.Limits.Bytes))
	return text, info, err
}

// keyFiles asks sshd where an account's keys are. Without sshd no key opens anything.
func (n *collector) keyFiles(ctx context.Context, a system.Account) ([]string, error) {
	if _, err := os.Stat(n.path("/etc/ssh/sshd_config")); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	server := sshd.Server{SSH: n.Platform.SSH, Args: []string{"-f", n.path(plan.SSHDConfig)}}
	settings, err := server.Settings(ctx, a.Name, sshd.Local())
	if err != nil {
		return nil, fmt.Errorf("keys of %s: %w", a.Name, err)
	}
	var files []string
	for _, pattern := range strings.Fields(settings.Get("AuthorizedKeysFile")) {
		if pattern == "none" {
			continue
		}
		path := strings.NewReplacer("%%", "%", "%h", a.Home, "%u", a.Name, "%U", fmt.Sprint(a.UID)).Replace(pattern)
		if !filepath.IsAbs(path) {
			path = filepath.Join(a.Home, path)
		}
		files = append(files, path)
	}
	return files, nil
}

// addUnpackaged adds setuid files and files with capabilities that belong to no package.
func (n *collector) addUnpackaged(p Snapshot) {
	packaged, err := n.packageFiles()
	if err != nil {
		n.failed = append(n.failed, err)
	}
	for path, e := range p.Entries {
		if (e.Kind != "setuid" && e.Kind != "capability") || packaged[usrMerged(path)] {
			continue
		}
		i := StandingPrivilege{What: string(e.Kind), Subject: path, Detail: e.Detail + ", of no package"}
		if info, err := os.Lstat(n.path(path)); err == nil {
			i.Since = info.ModTime()
		}
		n.add(i)
	}
}

// lastUsed returns when an account last logged in (by lastlog) or last used sudo in this boot (by sudo's timestamps).
func (n *collector) lastUsed(a system.Account) time.Time {
	var last time.Time
	if info, err := os.Stat(n.path("/run/sudo/ts/" + a.Name)); err == nil {
		last = info.ModTime()
	}
	f, err := os.Open(n.path("/var/log/lastlog"))
	if err != nil {
		return last
	}
	defer f.Close()
	const record = 292 // size of a record on 64-bit Linux: seconds, line, host
	var seconds [4]byte
	if _, err := f.ReadAt(seconds[:], int64(a.UID)*record); err == nil {
		if at := time.Unix(int64(binary.LittleEndian.Uint32(seconds[:])), 0); at.Unix() > 0 && at.After(last) {
			last = at
		}
	}
	return last
}
