package system

import (
	"errors"
	"os/user"
	"strconv"
	"sync"
	"time"

	"pim-ssh/broker/statement"
)

// ErrNameServiceHangs means that the name service did not answer in time.
var ErrNameServiceHangs = errors.New("the name service does not answer: check sssd and its directory")

const (
	// maxLookups limits concurrent calls into libc. Each occupies a thread and cannot be cancelled.
	maxLookups = 8
	// maxNames limits both the pending lookups and the cached answers.
	maxNames = 16384
	// briefWait replaces the normal timeout for looking up an account if we have a cached uid to fall back on, or if
	// the name service is already known to hang.
	briefWait = 100 * time.Millisecond
)

// directory looks up uids in the name service. While that is slow, it uses the last answer for each name.
type directory struct {
	ask   func(statement.Account) (uint32, error)
	slots chan struct{}

	mu      sync.Mutex // guards the maps
	pending map[statement.Account]*lookup
	last    map[statement.Account]uint32
}

// lookup is one call into libc, which concurrent callers for the same name share.
type lookup struct {
	begun time.Time
	done  chan struct{} // closed when uid and err are set
	uid   uint32
	err   error
}

func newDirectory(ask func(statement.Account) (uint32, error)) *directory {
	return &directory{
		ask:     ask,
		slots:   make(chan struct{}, maxLookups),
		pending: map[statement.Account]*lookup{},
		last:    map[statement.Account]uint32{},
	}
}

func askLibc(account statement.Account) (uint32, error) {
	found, err := user.Lookup(string(account))
	if errors.As(err, new(user.UnknownUserError)) {
		return 0, ErrNoAccount
	}
	if err != nil {
		return 0, err
	}
	uid, err := strconv.ParseUint(found.Uid, 10, 32)
	return uint32(uid), err
}

// uid looks up an account's uid, waiting at most AgentTimeout. A slower lookup continues in the background, and its
// result is cached.
func (d *directory) uid(account statement.Account) (uint32, error) {
	wait := AgentTimeout
	if d.hangs() {
		wait = briefWait
	}

	d.mu.Lock()
	uid, isKnown := d.last[account]
	l := d.pending[account]
	if l == nil && len(d.pending) < maxNames {
		l = &lookup{begun: time.Now(), done: make(chan struct{})}
		d.pending[account] = l
		go d.run(account, l)
	}
	d.mu.Unlock()

	if isKnown {
		wait = briefWait
	}
	if l != nil {
		select {
		case <-l.done:
			return l.uid, l.err
		case <-time.After(wait - time.Since(l.begun)):
		}
	}

	if !isKnown {
		return 0, ErrNameServiceHangs
	}
	return uid, nil
}

func (d *directory) run(account statement.Account, l *lookup) {
	d.slots <- struct{}{}
	l.uid, l.err = d.ask(account)
	<-d.slots
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.pending, account)
	delete(d.last, account)
	if l.err == nil && len(d.last) < maxNames {
		d.last[account] = l.uid
	}
	close(l.done)
}

// hangs reports whether a call has not returned within AgentTimeout.
func (d *directory) hangs() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, l := range d.pending {
		if time.Since(l.begun) >= AgentTimeout {
			return true
		}
	}
	return false
}
