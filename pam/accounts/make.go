package accounts

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// MaxAccounts is how many accounts a host makes, those that were deleted since included.
const MaxAccounts = 10_000

// The uids lie above those of useradd, of subordinate ids, and of sssd's and FreeIPA's default ranges, and below 2^31.
// So nothing else hands one out again when its account is deleted.
const (
	FirstUID = 2_010_000_000
	uidCount = 130_000_000
	uidLimit = FirstUID + uidCount + 1_000_000 // a uid that is taken yields to the next
)

// madeComment is stored in /etc/passwd, where pam/module/ownaccounts.c searches for it. It must not be reworded.
const madeComment = "made by pim-ssh"

// looksMade tells a made account in passwd whose binding is lost. The uid alone does not: an administrator may have given
// it. pam/module/ownaccounts.c has the same rule.
func looksMade(a system.Account) bool {
	return a.UID >= FirstUID && a.UID < uidLimit && a.Comment == madeComment
}

// preferredUID follows from the owner: it is the same on each host, and another person gets another one even if
// all bindings are lost.
func (o Owner) preferredUID() uint32 {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %d %q %q", o.Person, o.Since, o.Issuer, o.Subject))
	return FirstUID + uint32(binary.BigEndian.Uint64(sum[:])%uidCount)
}

// Maker makes accounts with the machine's own tools.
type Maker struct {
	Files
	Homes       string // /home
	NameService NameService
}

// Make makes an account without a password, and a group of its name, unless the host knows the account. A new account
// is bound to the first of the owners; one that was deleted comes back for any of them. Make may be called again after it
// was interrupted, and never by two at once.
func (m Maker) Make(ctx context.Context, account statement.Account, owners []Owner) error {
	if !isPortable(account) || len(owners) == 0 {
		return fmt.Errorf("cannot create the account %q: a name must be a letter or _, followed by at most 31 "+
			"letters, digits, _, - or dots", account)
	}
	if known, err := m.NameService.Knows(ctx, account); known || err != nil {
		return err
	}
	uid, isBound, err := m.chooseUID(ctx, account, owners)
	if err != nil {
		return err
	}
	name, id, home := string(account), fmt.Sprint(uid), filepath.Join(m.Homes, string(account))
	if info, err := os.Lstat(home); !errors.Is(err, fs.ErrNotExist) && (err != nil || info.Sys().(*syscall.Stat_t).Uid != uid) {
		return fmt.Errorf("%s already exists and has a different owner: move it out of the way", home)
	}
	group, err := m.NameService.entry(ctx, "group", name)
	if err != nil {
		return err
	}
	if fields := strings.Split(group, ":"); group != "" && (len(fields) < 3 || fields[2] != id) {
		return fmt.Errorf("a group named %s already exists on this host, and the new account must not join it: "+
			"rename the group", name)
	}
	if !isBound { // first, because it keeps the account closed
		if err := m.saveBinding(uid, Binding{account, owners[0]}); err != nil {
			return err
		}
	}
	if group == "" {
		if _, err := system.Run(ctx, nil, "groupadd", "--gid", id, "--", name); err != nil {
			return err
		}
	}
	// The password is "*", because sshd and PAM may take "!" for a locked account. No password expires or can be set.
	_, err = system.Run(ctx, nil, "useradd", "--uid", id, "--gid", id, "--no-log-init", "--create-home", "--home-dir", home,
		"--shell", "/bin/bash", "--comment", madeComment, "--password", "*", "--expiredate", "", "--inactive", "-1",
		"--key", "PASS_MAX_DAYS=-1", "--key", "HOME_MODE=0700", "--", name)
	return err
}

// isPortable reports whether the useradd of every supported system takes the name.
func isPortable(account statement.Account) bool {
	const first = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_"
	name := string(account)
	return len(name) >= 1 && len(name) <= 32 && strings.Contains(first, name[:1]) &&
		strings.Trim(name, first+"0123456789.-") == ""
}

// chooseUID returns the uid that the name is bound to, or one that nothing here has.
func (m Maker) chooseUID(ctx context.Context, account statement.Account, owners []Owner) (uid uint32, isBound bool, err error) {
	bound, err := m.boundUIDs()
	if err != nil {
		return 0, false, err
	}
	for uid := range bound {
		switch b, err := m.readBinding(uid); {
		case err != nil:
			return 0, false, err
		case b.Account.Folded() != account.Folded():
		case slices.Contains(owners, b.Owner):
			return uid, true, nil
		default:
			return 0, false, m.boundToAnother(account, uid, b.Owner, owners)
		}
	}
	if len(bound) >= MaxAccounts {
		return 0, false, fmt.Errorf("this host has reached its limit of %d created accounts: provide accounts from a "+
			"directory service instead", len(bound))
	}
	for uid = owners[0].preferredUID(); ; uid++ {
		if bound[uid] {
			continue
		}
		user, errUser := m.NameService.entry(ctx, "passwd", fmt.Sprint(uid))
		group, errGroup := m.NameService.entry(ctx, "group", fmt.Sprint(uid))
		if err := errors.Join(errUser, errGroup); err != nil || user+group == "" {
			return uid, false, err
		}
	}
}
