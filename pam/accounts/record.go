package accounts

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// record is everything that the host knows about a uid that it has assigned to a user.
type record struct {
	Binding
	state
	uid   uint32
	login statement.Account // the account's name in /etc/passwd; "" if the uid is not there
}

// state holds the details of an account other than its name and owner. They are not stored with the Binding but in a
// separate file, because release 0.3.0 rejects a Binding with unknown fields. A missing or damaged state file is read
// as the zero value. That is safe, because the state does not affect who owns the account.
type state struct {
	Home       string    `json:"home"`
	Claimed    ClaimTime `json:"claimed,omitzero"`
	IsComplete bool      `json:"complete"`
}

func (f Files) statePath(uid uint32) string { return f.bindingPath(uid) + ".state" }

func (f Files) saveState(r *record) error { return f.save(f.statePath(r.uid), r.state) }

func (f Files) readState(uid uint32) (s state) {
	data, _ := os.ReadFile(f.statePath(uid))
	if statement.DecodeStrict(data, &s) != nil {
		return state{}
	}
	return s
}

// NeedsRepair reports whether pim-ssh created an account but has not marked it as complete, for example because Make
// was interrupted. It reads only files in /etc.
func (f Files) NeedsRepair(account statement.Account) bool {
	made, _ := f.Made() // CheckOwner reads the same files, and reports any error
	local, found := made.Find(string(account))
	return found && !f.readState(local.UID).IsComplete
}

// hasName reports whether the account has this name, ignoring case as sudo does. During a rename an account has two
// names.
func (r record) hasName(name statement.Account) bool {
	return r.Account.Folded() == name.Folded() || r.login.Folded() == name.Folded()
}

// readRecords returns the records in the order of their uids.
func (m Maker) readRecords() (all []record, err error) {
	bound, errBound := m.boundUIDs()
	passwd, errPasswd := system.ReadPasswd(m.Passwd)
	if err := errors.Join(errBound, errPasswd); err != nil {
		return nil, err
	}

	local := map[uint32]system.Account{}
	for _, a := range slices.Backward(passwd) { // if several lines have the same uid, the first wins
		local[a.UID] = a
	}

	for _, uid := range lists.SortedKeys(bound) {
		b, err := m.readBinding(uid)
		if err != nil {
			return nil, err
		}
		r := record{b, m.readState(uid), uid, statement.Account(local[uid].Name)}
		r.Home = cmp.Or(local[uid].Home, r.Home, filepath.Join(m.Homes, string(b.Account)))
		all = append(all, r)
	}
	return all, nil
}
