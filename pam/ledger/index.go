package ledger

import (
	"maps"
	"slices"
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// Index finds open grants by the account that starts something under them, so that a start takes no longer when ten
// thousand other grants are open. It allows nothing: callers check every grant that it returns.
type Index struct {
	mu     sync.RWMutex
	caller map[statement.Account]map[broker.Stem]*Entry // by the account that runs sudo
	holder map[statement.Account]map[broker.Stem]*Entry // by the person's own account
	uid    map[uint32]map[broker.Stem]*Entry            // by the uid that the caller had when the grant opened
	login  map[statement.Account]map[broker.Stem]*Entry // by the account that is logged in to
	listed map[broker.Stem]listed
}

// listed holds the keys under which an entry is in the index.
type listed struct {
	caller statement.Account
	holder statement.Account
	uid    uint32
	known  bool // the caller's account had a uid
	logins []statement.Account
}

// NewIndex makes an empty index.
func NewIndex() *Index {
	return &Index{caller: map[statement.Account]map[broker.Stem]*Entry{}, uid: map[uint32]map[broker.Stem]*Entry{},
		holder: map[statement.Account]map[broker.Stem]*Entry{}, login: map[statement.Account]map[broker.Stem]*Entry{},
		listed: map[broker.Stem]listed{}}
}

// Add adds an entry whose grant was opened, and replaces what was there for that grant.
func (x *Index) Add(e *Entry, g broker.Grant, lookup func(statement.Account) (uint32, error)) {
	at := listed{caller: g.SudoCaller(), holder: g.Account, logins: g.Accounts}
	uid, err := lookup(at.caller)
	at.uid, at.known = uid, err == nil
	x.mu.Lock()
	defer x.mu.Unlock()
	x.drop(g.Stem)
	x.listed[g.Stem] = at
	list(x.caller, at.caller, g.Stem, e)
	list(x.holder, at.holder, g.Stem, e)
	if at.known {
		list(x.uid, at.uid, g.Stem, e)
	}
	for _, account := range at.logins {
		list(x.login, account, g.Stem, e)
	}
}

// Remove removes a grant that may start nothing more.
func (x *Index) Remove(stem broker.Stem) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.drop(stem)
}

// drop removes a grant. The caller holds mu.
func (x *Index) drop(stem broker.Stem) {
	at, found := x.listed[stem]
	if !found {
		return
	}
	delete(x.listed, stem)
	unlist(x.caller, at.caller, stem)
	unlist(x.holder, at.holder, stem)
	if at.known {
		unlist(x.uid, at.uid, stem)
	}
	for _, account := range at.logins {
		unlist(x.login, account, stem)
	}
}

func list[K comparable](m map[K]map[broker.Stem]*Entry, k K, stem broker.Stem, e *Entry) {
	if m[k] == nil {
		m[k] = map[broker.Stem]*Entry{}
	}
	m[k][stem] = e
}

func unlist[K comparable](m map[K]map[broker.Stem]*Entry, k K, stem broker.Stem) {
	delete(m[k], stem)
	if len(m[k]) == 0 {
		delete(m, k)
	}
}

// ForSudo returns the grants that may let an account with this uid run sudo. It looks them up by the account's name
// and by the uid that the account had when the grant opened. If both have changed since, it does not find the grant.
// That is safe: sudoers has the old name, so sudo would allow nothing.
func (x *Index) ForSudo(account statement.Account, uid uint32) []*Entry {
	x.mu.RLock()
	defer x.mu.RUnlock()
	named := x.caller[account]
	found := make([]*Entry, 0, len(named)+len(x.uid[uid]))
	for _, e := range named {
		found = append(found, e)
	}
	for stem, e := range x.uid[uid] {
		if named[stem] == nil {
			found = append(found, e)
		}
	}
	return found
}

// ForAccount returns the grants of a person's own account, by its name.
func (x *Index) ForAccount(account statement.Account) []*Entry {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return slices.Collect(maps.Values(x.holder[account]))
}

// ForLogin returns a few of the grants that may let somebody log in to an account: one that allows it is enough.
func (x *Index) ForLogin(account statement.Account) []*Entry {
	const few = 8
	x.mu.RLock()
	defer x.mu.RUnlock()
	var found []*Entry
	for _, e := range x.login[account] {
		if found = append(found, e); len(found) == few {
			break
		}
	}
	return found
}
