package agent

import (
	"maps"
	"slices"
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// index finds open grants by the account that starts something under them, so that a start takes no longer when ten
// thousand other grants are open. It allows nothing: callers check every grant that it returns.
type index struct {
	mu       sync.RWMutex               // guards the maps, and is held for one call
	byCaller stemsBy[statement.Account] // by the account that runs sudo
	byUID    stemsBy[uint32]            // by the uid that this account had when the grant opened
	byHolder stemsBy[statement.Account] // by the person's own account
	byLogin  stemsBy[statement.Account] // by the account that is logged in to
	keys     map[broker.Stem]indexKeys
}

// indexKeys are the keys under which a grant is in the index.
type indexKeys struct {
	caller, holder statement.Account
	uids           []uint32 // none if the caller's account had none
	logins         []statement.Account
}

type stemsBy[K comparable] map[K]map[broker.Stem]bool

func (m stemsBy[K]) add(stem broker.Stem, keys ...K) {
	for _, k := range keys {
		if m[k] == nil {
			m[k] = map[broker.Stem]bool{}
		}
		m[k][stem] = true
	}
}

func (m stemsBy[K]) remove(stem broker.Stem, keys ...K) {
	for _, k := range keys {
		if delete(m[k], stem); len(m[k]) == 0 {
			delete(m, k)
		}
	}
}

func newIndex() *index {
	return &index{byCaller: stemsBy[statement.Account]{}, byUID: stemsBy[uint32]{}, byHolder: stemsBy[statement.Account]{},
		byLogin: stemsBy[statement.Account]{}, keys: map[broker.Stem]indexKeys{}}
}

// add adds a grant that was opened, and replaces what was there for it.
func (x *index) add(g broker.Grant, lookup func(statement.Account) (uint32, error)) {
	keys := indexKeys{caller: g.SudoCaller(), holder: g.Account, logins: g.Accounts}
	if uid, err := lookup(keys.caller); err == nil {
		keys.uids = []uint32{uid}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.removeLocked(g.Stem)
	x.keys[g.Stem] = keys
	x.byCaller.add(g.Stem, keys.caller)
	x.byUID.add(g.Stem, keys.uids...)
	x.byHolder.add(g.Stem, keys.holder)
	x.byLogin.add(g.Stem, keys.logins...)
}

// remove removes a grant that may start nothing more.
func (x *index) remove(stem broker.Stem) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.removeLocked(stem)
}

func (x *index) removeLocked(stem broker.Stem) {
	keys := x.keys[stem]
	delete(x.keys, stem)
	x.byCaller.remove(stem, keys.caller)
	x.byUID.remove(stem, keys.uids...)
	x.byHolder.remove(stem, keys.holder)
	x.byLogin.remove(stem, keys.logins...)
}

// forSudo returns the grants that may let an account with this uid run sudo. It looks them up by the account's name
// and by the uid that the account had when the grant opened. If both have changed since, it does not find the grant.
// That is safe: sudoers has the old name, so sudo would allow nothing.
func (x *index) forSudo(account statement.Account, uid uint32) []broker.Stem {
	x.mu.RLock()
	defer x.mu.RUnlock()
	named := x.byCaller[account]
	found := slices.Collect(maps.Keys(named))
	for stem := range x.byUID[uid] {
		if !named[stem] {
			found = append(found, stem)
		}
	}
	return found
}

// forHolder returns the grants of a person's own account, by its name.
func (x *index) forHolder(account statement.Account) []broker.Stem {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return slices.Collect(maps.Keys(x.byHolder[account]))
}

// forLogin returns a few of the grants that may let somebody log in to an account: one that allows it is enough.
func (x *index) forLogin(account statement.Account) []broker.Stem {
	const few = 8
	x.mu.RLock()
	defer x.mu.RUnlock()
	var found []broker.Stem
	for stem := range x.byLogin[account] {
		if found = append(found, stem); len(found) == few {
			break
		}
	}
	return found
}
