package agent

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

// index finds open grants by account, so that logins and sudo do not get slower as more grants are open. It allows
// nothing: callers check every grant that it returns.
type index struct {
	mu       sync.RWMutex               // guards the maps; released before each method returns
	byCaller stemsBy[statement.Account] // grants by the account that runs sudo
	byUID    stemsBy[uint32]            // like byCaller, but keyed by the uid that the account had when the grant opened
	byHolder stemsBy[statement.Account] // grants by the holder's own account
	byLogin  stemsBy[statement.Account] // grants by the account that they allow logins to
	keys     map[broker.Stem]indexKeys

	lookups atomic.Int32 // the number of uid lookups in progress
}

// indexKeys are the keys under which a grant is in the index.
type indexKeys struct {
	caller, holder statement.Account
	uids           []uint32 // the caller's uid; empty if it is unknown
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
		delete(m[k], stem)
		if len(m[k]) == 0 {
			delete(m, k)
		}
	}
}

func newIndex() *index {
	return &index{
		byCaller: stemsBy[statement.Account]{},
		byUID:    stemsBy[uint32]{},
		byHolder: stemsBy[statement.Account]{},
		byLogin:  stemsBy[statement.Account]{},
		keys:     map[broker.Stem]indexKeys{},
	}
}

// lookupPatience is how long the loop waits for the uid of a grant's account.
const lookupPatience = 100 * time.Millisecond

// add adds an open grant to the index, replacing any earlier entry. It looks up the account's uid in the background,
// because the name service may be slow. Until that finishes, the grant can be found only by account name.
func (x *index) add(g broker.Grant, lookup func(statement.Account) (uint32, error)) {
	keys := indexKeys{caller: g.SudoCaller(), holder: g.Account, logins: g.Accounts}
	x.mu.Lock()
	if before := x.keys[g.Stem]; before.caller == keys.caller {
		keys.uids = before.uids
	}
	x.putLocked(g.Stem, keys)
	x.mu.Unlock()

	isBehind := x.lookups.Add(1) > 1
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer x.lookups.Add(-1)
		uid, err := lookup(keys.caller)
		x.mu.Lock()
		defer x.mu.Unlock()
		now, isOpen := x.keys[g.Stem]
		if err == nil && isOpen && now.caller == keys.caller {
			now.uids = []uint32{uid}
			x.putLocked(g.Stem, now)
		}
	}()

	if !isBehind {
		select {
		case <-done:
		case <-time.After(lookupPatience):
		}
	}
}

func (x *index) putLocked(stem broker.Stem, keys indexKeys) {
	x.removeLocked(stem)
	x.keys[stem] = keys
	x.byCaller.add(stem, keys.caller)
	x.byUID.add(stem, keys.uids...)
	x.byHolder.add(stem, keys.holder)
	x.byLogin.add(stem, keys.logins...)
}

// remove removes a grant that can no longer start sessions.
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

// forHolder returns the open grants of the user who owns the account.
func (x *index) forHolder(account statement.Account) []broker.Stem {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return slices.Collect(maps.Keys(x.byHolder[account]))
}

// forLogin returns open grants that allow logins to an account. It returns at most eight, because the caller needs to
// find only one that is usable.
func (x *index) forLogin(account statement.Account) []broker.Stem {
	const few = 8
	x.mu.RLock()
	defer x.mu.RUnlock()
	var found []broker.Stem
	for stem := range x.byLogin[account] {
		found = append(found, stem)
		if len(found) == few {
			break
		}
	}
	return found
}
