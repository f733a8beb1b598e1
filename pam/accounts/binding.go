package accounts

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// Owner identifies a user, either by their name in the policy (Person) or by an identity provider's URL (Issuer) and
// their Subject there.
type Owner struct {
	Person  statement.Person `json:"person,omitzero"`
	Since   uint64           `json:"since,omitzero"` // the policy has listed this user without a break since this revision
	Issuer  string           `json:"issuer,omitzero"`
	Subject string           `json:"subject,omitzero"`
}

// OwnersOf returns all identities of the user who holds a grant. The user's name in the policy comes first, if they are
// listed there. Their IDs at identity providers (OIDC subjects) follow.
//
// A new account records only the first identity as its owner. An existing account belongs to the user if its owner is
// any of the identities. So an SSO user who is later added to the policy keeps their account, if the policy names their
// OIDC subject.
func OwnersOf(chain policy.Chain, g broker.Grant) (owners []Owner) {
	doc := chain.Current()
	entry, listed := doc.People[g.Person]
	if listed {
		owners = []Owner{{Person: g.Person, Since: chain.ListedSince(g.Person)}}
	} else if g.SignIn != nil {
		entry.Subjects = map[statement.IssuerName]string{g.SignIn.Issuer: g.SignIn.Subject}
	}
	for _, issuer := range lists.SortedKeys(entry.Subjects) {
		if subject := entry.Subjects[issuer]; subject != "" {
			owners = append(owners, Owner{Issuer: doc.Issuers[issuer].URL, Subject: subject})
		}
	}
	return owners
}

// Binding records which user an account was created for.
type Binding struct {
	Account statement.Account `json:"account"`
	Owner   Owner             `json:"owner"`
}

// Files holds the paths of a host's account files.
type Files struct {
	Bindings string // directory with a file for each uid that Make has assigned
	Noted    string // directory that marks pre-existing local accounts for which SSO users have had grants; see Note
	Passwd   string
	Shadow   string
}

// Machine holds the paths that are used on a real host. They must match those in pam/module/ownaccounts.c.
var Machine = Files{Bindings: "/etc/pim-ssh-accounts", Noted: "/var/lib/pim-ssh/directory-accounts",
	Passwd: system.PasswdFile, Shadow: "/etc/shadow"}

func (f Files) bindingPath(uid uint32) string { return filepath.Join(f.Bindings, fmt.Sprint(uid)) }

func (f Files) readBinding(uid uint32) (b Binding, err error) {
	data, err := os.ReadFile(f.bindingPath(uid))
	if err == nil {
		err = statement.DecodeStrict(data, &b)
	}
	if err != nil {
		return b, fmt.Errorf("cannot tell which user owns uid %d; restore %s: %w", uid, f.bindingPath(uid), err)
	}
	return b, nil
}

// boundUIDs returns the uids that pim-ssh has assigned to users, by listing the files in f.Bindings.
func (f Files) boundUIDs() (map[uint32]bool, error) {
	entries, err := os.ReadDir(f.Bindings)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	uids := map[uint32]bool{}
	for _, e := range entries {
		if uid, err := strconv.ParseUint(e.Name(), 10, 32); err == nil {
			uids[uint32(uid)] = true
		}
	}
	return uids, err
}

func (f Files) saveBinding(uid uint32, b Binding) error { return f.save(f.bindingPath(uid), b) }

func (f Files) save(path string, content any) error {
	data, err := json.Marshal(content)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(f.Bindings, 0o755); err != nil {
		return err
	}
	return atomicfile.Write(path, append(data, '\n'), 0o600)
}

// Made returns the accounts that pim-ssh created and that still exist, under their current names.
func (f Files) Made() (system.Passwd, error) {
	bound, errBound := f.boundUIDs()
	passwd, err := system.ReadPasswd(f.Passwd)
	isOther := func(a system.Account) bool { return !bound[a.UID] && !looksMade(a) }
	return slices.DeleteFunc(passwd, isOther), errors.Join(errBound, err)
}

// MadeNames returns the names of the accounts that pim-ssh created. It ignores read errors, so the list may be
// incomplete.
func (f Files) MadeNames() (names []statement.Account) {
	// Ignoring the error is safe: pim-hostd doctor reports it, and the PAM module refuses logins without a grant even
	// to an account that is missing from this list.
	made, _ := f.Made()
	for _, account := range made {
		names = append(names, statement.Account(account.Name))
	}
	return names
}

// Unbound finds the accounts that pim-ssh created but whose owner is unknown, because the binding file is lost or
// damaged. It returns the read error for each account name. No grant gives access to such an account.
func (f Files) Unbound() map[string]error {
	// Ignore the error. If the bindings are unreadable, readBinding fails below. If passwd is unreadable, pim-hostd
	// doctor reports that.
	made, _ := f.Made()
	unbound := map[string]error{}
	for _, account := range made {
		if _, err := f.readBinding(account.UID); err != nil {
			unbound[account.Name] = err
		}
	}
	return unbound
}

// CheckOwner refuses an account that was created for anyone but the grant's holder. It reads only local files.
func (f Files) CheckOwner(chain policy.Chain, g broker.Grant, account statement.Account) error {
	passwd, err := system.ReadPasswd(f.Passwd)
	local, found := passwd.Find(string(account))
	if !found {
		return err
	}

	b, err := f.readBinding(local.UID)
	switch owners := OwnersOf(chain, g); {
	case errors.Is(err, fs.ErrNotExist) && !looksMade(local):
		return nil
	case err == nil && !slices.Contains(owners, b.Owner):
		return f.boundToAnother(account, local.UID, b.Owner, owners)
	}
	return err
}

func (f Files) boundToAnother(account statement.Account, uid uint32, owner Owner, holder []Owner) error {
	err := fmt.Errorf("the account %s was created on this host for a different user, who is named in %s", account, f.bindingPath(uid))
	if len(holder) > 0 && owner.Person != "" && owner.Person == holder[0].Person {
		return fmt.Errorf("%w; if %s is the same user and was added to the policy again, set since to %d in that file as root", err, owner.Person, holder[0].Since)
	}
	return err
}

// Note writes a marker file that tells the PAM module that a local account belongs to an SSO user. The policy does not
// list that account, so it would otherwise look like a service account. Note does nothing if the account is not in
// Passwd or was created by Make.
func (f Files) Note(account statement.Account) (isNew bool, err error) {
	passwd, err := system.ReadPasswd(f.Passwd)
	local, found := passwd.Find(string(account))
	if !found {
		return false, err
	}

	if _, err := os.Lstat(f.bindingPath(local.UID)); err == nil || looksMade(local) {
		return false, nil
	}
	path := filepath.Join(f.Noted, local.Name)
	if _, err := os.Lstat(path); err == nil {
		return false, nil
	}

	if err := os.MkdirAll(f.Noted, 0o755); err != nil {
		return false, err
	}
	return true, atomicfile.Write(path, nil, 0o644)
}
