package system

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"pim-ssh/broker/statement"
)

// NameServiceTimeout is how long one run of getent may take. A directory server can hang, and unlike a call into libc,
// getent can then be killed.
const NameServiceTimeout = 10 * time.Second

// ErrNoAccount means that the name service has no account of that name. The name service gives the same answer when its
// directory server is down.
var ErrNoAccount = errors.New("no such account on this host")

// Getent is the path of getent(1), which asks the name service as sshd and sudo do.
type Getent string

// Account looks up an account by name, and then again by uid to get its canonical name. A directory service may accept
// several spellings of one name, but sudo matches its rules against the canonical one.
func (g Getent) Account(ctx context.Context, name statement.Account) (Account, error) {
	found, err := g.passwd(ctx, []string{string(name)})
	if err == nil && len(found) == 1 {
		uid := found[0].UID
		found, err = g.passwd(ctx, []string{strconv.FormatUint(uint64(uid), 10)})
		if len(found) == 1 && found[0].UID == uid {
			return found[0], nil
		}
	}
	if err != nil {
		return Account{}, err
	}
	return Account{}, ErrNoAccount
}

// Accounts looks up several names, and skips those that have no account.
func (g Getent) Accounts(ctx context.Context, names []statement.Account) (all Passwd, err error) {
	for some := range slices.Chunk(names, 500) {
		keys := make([]string, len(some))
		for i, name := range some {
			keys[i] = string(name)
		}
		found, err := g.passwd(ctx, keys)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

func (g Getent) passwd(ctx context.Context, keys []string) (Passwd, error) {
	const someNotFound = 2 // getent's exit code
	args := append([]string{"passwd", "--"}, keys...)
	out, err := Runner{Timeout: NameServiceTimeout}.Run(ctx, string(g), args...)
	exit, hasRun := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil, hasRun && exit.ExitCode() == someNotFound:
	case hasRun && !exit.Exited():
		return nil, fmt.Errorf("the name service did not answer within %s: check sssd and its directory", NameServiceTimeout)
	default:
		return nil, fmt.Errorf("cannot query the name service: %w", errors.Unwrap(err))
	}

	var found Passwd
	// Parse each line separately, because ParsePasswd drops duplicate names. Two sources, such as files and LDAP, may
	// have the same name with different uids, and we need both.
	for line := range strings.Lines(string(out)) {
		found = append(found, ParsePasswd(line)...)
	}
	return found, nil
}

// IsLocalSystemAccount reports whether name is a system account in PasswdFile.
func IsLocalSystemAccount(name string) bool {
	accounts, _ := ReadPasswd(PasswdFile) // an unreadable file is treated as empty
	account, found := accounts.Find(name)
	return found && account.IsSystem()
}

// IsSystem reports whether this is a system account rather than a user's own.
func (a Account) IsSystem() bool {
	hasReservedUID := a.UID < 1000 || a.UID == 65534 || a.UID == 65535 || a.UID >= 1<<32-2
	hasNoShell := strings.HasSuffix(a.Shell, "/nologin") || strings.HasSuffix(a.Shell, "/false")
	return hasReservedUID || hasNoShell
}
