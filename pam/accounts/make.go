package accounts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// madeComment is stored in /etc/passwd, where pam/module/ownaccounts.c searches for it. It must not be reworded.
const madeComment = "made by pim-ssh"

// looksMade reports whether the passwd entry alone shows that pim-ssh created the account. That matters if the file
// that records the account's owner is lost. pam/module/ownaccounts.c has the same rule.
func looksMade(a system.Account) bool { return a.UID >= MinUID && a.Comment == madeComment }

// Order tells Make which account name a user must have.
type Order struct {
	Account statement.Account `json:"account"`
	Owners  []Owner           `json:"owners"` // all identities of the user; see OwnersOf
	// When the identity provider supplied the account name; zero if the name is from the policy.
	Claimed  ClaimTime `json:"claimed,omitzero"`
	Reserved []uint32  `json:"reserved,omitempty"` // uids of the accounts that the policy or host.yaml names
}

// OrderFor returns the Order that Make needs to create the account of a grant's holder.
func OrderFor(chain policy.Chain, g broker.Grant) Order {
	o := Order{Account: g.Account, Owners: OwnersOf(chain, g)}
	if g.SignIn.ProvidersWord() {
		o.Claimed = ClaimTime{g.SignIn.At, g.Asked}
	}
	return o
}

func (o Order) isFromSSO() bool { return o.Claimed != ClaimTime{} }

// Maker makes accounts with the machine's own tools.
type Maker struct {
	Files
	Homes       string // /home
	UIDs        UIDRange
	NameService NameService
}

// Make creates, renames or repairs the user's account so that it is named o.Account. It does nothing if that name
// belongs to an account that pim-ssh did not create. Make can safely be repeated after an interruption, but must not
// run concurrently.
//
// Sudo rules and group memberships refer to accounts by name, so the caller must make sure that no other user's grant
// uses this name.
func (m Maker) Make(ctx context.Context, o Order) error {
	if err := o.check(); err != nil {
		return err
	}

	all, err := m.readRecords()
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(all, func(r record) bool { return r.login == o.Account }) {
		if known, err := m.NameService.Knows(ctx, o.Account); known || err != nil {
			return err
		}
	}

	own, others, err := m.planRenames(all, o)
	if err != nil {
		return err
	}
	if err := m.checkGroup(ctx, all, o.Account); err != nil {
		return err
	}

	for _, other := range others {
		if err := m.rename(ctx, other, statement.Account(fmt.Sprint(formerPrefix, other.uid))); err != nil {
			return err
		}
	}
	if own == nil {
		own, err = m.bind(ctx, all, o)
	} else {
		err = m.rename(ctx, own, o.Account)
	}
	if err != nil {
		return err
	}

	return m.complete(ctx, own, o.Claimed)
}

// check validates the order. The account name must be safe, and useradd must accept it on every supported system.
func (o Order) check() error {
	const first = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_"
	name := string(o.Account)
	// The account gets a group of the same name. Compare it in lower case, because sudo ignores the case of group
	// names.
	folded := string(o.Account.Folded())
	switch {
	case len(o.Owners) == 0:
		return fmt.Errorf("the account %q would have no owner", name)
	case name == "" || len(name) > 32 || !strings.Contains(first, name[:1]) || strings.Trim(name, first+"0123456789.-") != "":
		return fmt.Errorf("invalid name %q: it must be a letter or _, followed by at most 31 letters, digits, _, - or dots", name)
	// Refuse a name such as docker even if no such group exists yet. A package that is installed later would use the
	// account's group as its privileged group.
	case policy.RootEquivalent(policy.UnixGroup(folded)) != "":
		return fmt.Errorf("a group named %s is equivalent to root: give the user a different account name", name)
	case strings.HasPrefix(folded, formerPrefix):
		return fmt.Errorf("names that begin with %s are reserved: give the user a different account name", formerPrefix)
	}
	return nil
}

// checkGroup fails if a group with this name exists, unless the group belongs to an account that pim-ssh created.
func (m Maker) checkGroup(ctx context.Context, all []record, name statement.Account) error {
	group, err := m.NameService.entry(ctx, "group", string(name))
	fields := strings.Split(group+"::", ":")
	if group == "" || slices.ContainsFunc(all, func(r record) bool { return fields[2] == fmt.Sprint(r.uid) }) {
		return err
	}
	return fmt.Errorf("a group named %s already exists on this host, and the account must not join it: rename the group", name)
}

// bind chooses the uid and home directory of a new account, and writes the binding file that records who owns it. That
// file makes the PAM module refuse logins without a grant, so it must be written before the account is created.
func (m Maker) bind(ctx context.Context, all []record, o Order) (*record, error) {
	uid, err := m.chooseUID(ctx, all, o.Owners[0])
	if err != nil {
		return nil, err
	}

	r := &record{uid: uid, Binding: Binding{o.Account, o.Owners[0]}}
	r.Home = filepath.Join(m.Homes, string(o.Account))
	if slices.ContainsFunc(all, func(other record) bool { return other.Home == r.Home }) {
		// Cannot clash with another home, because no account name begins with a digit.
		r.Home = filepath.Join(m.Homes, fmt.Sprintf("%d-%s", uid, o.Account))
	}
	if err := r.checkHome(); err != nil {
		return nil, err
	}

	if err := m.saveState(r); err != nil {
		return nil, err
	}
	return r, m.saveBinding(uid, r.Binding)
}

// complete creates the account if it is missing from /etc/passwd, and otherwise repairs it. On success it sets
// r.IsComplete. The file that records the account's owner must already exist.
func (m Maker) complete(ctx context.Context, r *record, claimed ClaimTime) error {
	step := m.repair
	if r.login == "" {
		step = m.create
	}
	err := step(ctx, r)
	r.IsComplete = err == nil
	// Record when the identity provider supplied the account's name. Do so even if creating or repairing the account
	// failed, because the name has already been assigned to this user.
	if claimed.isAfter(r.Claimed) {
		r.Claimed = claimed
	}
	return errors.Join(err, m.saveState(r))
}

func (m Maker) create(ctx context.Context, r *record) error {
	if err := r.checkHome(); err != nil {
		return err
	}

	name := string(r.Account)
	id := fmt.Sprint(r.uid)
	group, err := m.NameService.nameOf(ctx, "group", r.uid)
	if err == nil && group != r.Account {
		_, err = system.Run(ctx, nil, "groupadd", "--gid", id, "--", name)
	}
	if err != nil {
		return err
	}

	// Disable the password with "*" rather than "!", which sshd and PAM may treat as a locked account. The user cannot
	// set a password, and password expiry is turned off.
	_, err = system.Run(ctx, nil, "useradd", "--uid", id, "--gid", id, "--no-log-init", "--create-home", "--home-dir", r.Home,
		"--shell", "/bin/bash", "--comment", madeComment, "--password", "*", "--expiredate", "", "--inactive", "-1",
		"--key", "PASS_MAX_DAYS=-1", "--key", "HOME_MODE=0700", "--", name)
	return err
}

// repair finishes the work of a useradd that failed after it had written /etc/passwd.
func (m Maker) repair(ctx context.Context, r *record) error {
	name := string(r.Account)
	shadow, err := os.ReadFile(m.Shadow)
	if err == nil && !strings.Contains("\n"+string(shadow), "\n"+name+":") {
		_, err = system.Run(ctx, nil, "usermod", "--password", "*", "--", name)
	}
	if err != nil {
		return err
	}

	// Use Stat rather than Lstat, because an administrator may have replaced the home directory with a symlink.
	if info, err := os.Stat(r.Home); err == nil && r.owns(info) {
		return nil
	}
	_ = syscall.Rmdir(r.Home) // useradd can leave an empty directory that root owns; Mkdir reports any other problem
	if err := os.Mkdir(r.Home, 0o700); err != nil {
		return fmt.Errorf("cannot create the home directory; fix the disk, or move what is there out of the way: %w", err)
	}
	if err := os.Lchown(r.Home, int(r.uid), int(r.uid)); err != nil {
		return err
	}

	// Copy the files as the user. The user owns the directory and may be logged in and changing it, so it is not safe
	// for root to write there.
	asUser := system.Runner{Attr: &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: r.uid, Gid: r.uid}}}
	_, err = asUser.Run(ctx, "cp", "--recursive", "/etc/skel/.", r.Home)
	return err
}

func (r record) owns(info fs.FileInfo) bool { return info.Sys().(*syscall.Stat_t).Uid == r.uid }

func (r record) checkHome() error {
	if info, err := os.Lstat(r.Home); !errors.Is(err, fs.ErrNotExist) && (err != nil || !r.owns(info)) {
		return fmt.Errorf("%s already exists and has a different owner: move it out of the way", r.Home)
	}
	return nil
}
