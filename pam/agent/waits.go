package agent

import (
	"context"
	"errors"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/certs"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/module/wire"
)

// An answer may wait for a grant that is just arriving or opening. The question is then judged again from the start, so
// nothing in this file can allow a start.

// waits are how long an answer may wait for something else.
type waits struct {
	opening time.Duration // for the loop to open a grant
	broker  time.Duration // for a broker, before a refusal
}

// waitsKey is the context key of a function that returns a question's waits. A context with a deadline would start a
// timer for each question, and wake a second thread for it, while hardly any answer waits.
type waitsKey struct{}

// maxOpeningWait is the wait of a caller that asks again, as pim-principals does, or that gives up after 0.8 s.
const maxOpeningWait = 500 * time.Millisecond

// waitsFor returns the waits of a question. On a host that enforces, PAM asks once and waits for moduleWait.
func (a *Agent) waitsFor(q wire.Question) waits {
	if _, asksAgain := q.(*wire.Principals); asksAgain || !a.IsEnforcing() {
		return waits{maxOpeningWait, maxOpeningWait}
	}
	return waits{opening: newGrant.Std(), broker: 1300 * time.Millisecond}
}

func waitsOf(ctx context.Context) waits {
	if w, has := ctx.Value(waitsKey{}).(func() waits); has {
		return w()
	}
	return waits{maxOpeningWait, maxOpeningWait}
}

// catchUp is for a refusal on a host that may not have heard of a new grant. It reports whether the host has heard
// from a broker just now, in time to judge again.
func (a *Agent) catchUp(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, waitsOf(ctx).broker)
	defer cancel()
	return a.config.Connection.CatchUp(ctx)
}

// awaitOpening waits for the loop's next round, for as long as the question may wait.
func (a *Agent) awaitOpening(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, waitsOf(ctx).opening)
	defer cancel()
	a.awaitRound(ctx)
}

// rounds counts the loop's whole rounds; interrupted ones do not count.
type rounds struct {
	mu    sync.Mutex // guards count
	count uint64
	done  sync.Cond // broadcast after each
}

func (r *rounds) finish() {
	r.mu.Lock()
	r.count++
	r.mu.Unlock()
	r.done.Broadcast()
}

// awaitRound waits until the loop has gone through the whole ledger once more, or until ctx ends: a login may arrive
// in the moment in which its grant is being opened.
func (a *Agent) awaitRound(ctx context.Context) {
	r := &a.rounds
	r.mu.Lock() // so that no round ends between the look at count and the wait
	defer r.mu.Unlock()
	stop := context.AfterFunc(ctx, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.done.Broadcast()
	})
	defer stop()
	for from := r.count; r.count < from+2 && ctx.Err() == nil; { // the next one may have begun before us
		a.wake.Set()
		r.done.Wait()
	}
}

var errHeardTooLate = errors.New("this host has only just received your grant: run the command again")

// heardTooLate reports whether a refused caller holds a grant after all. The run stays refused, because sudo read its
// rules before it asked. A host that only observes lets no sudo wait.
//
// sudo asks only when a rule matches, as under an open grant whose contact is stale. A caller without any rule has to
// wait for the next dial.
func (a *Agent) heardTooLate(ctx context.Context, uid uint32, name statement.Account) bool {
	if !a.IsEnforcing() || !a.catchUp(ctx) {
		return false
	}
	err := a.retryWhenOpen(ctx, func() error {
		_, again := a.sudoGrantsNow(uid, name)
		return again.why
	})
	return err == nil || errors.Is(err, errNotOpen)
}

// shouldAskAgain reports whether a refused certificate may be that of a grant which is on its way to being open here.
func (a *Agent) shouldAskAgain(q *wire.Principals, grant broker.Stem, why error, isCatchingUp bool) bool {
	isClosed := errors.Is(why, errNotOpen)
	mayBeUnderWay := errors.Is(why, ledger.ErrUnknownGrant) && a.isYounger(q, dossierDelay)
	return mayBeUnderWay || ((isCatchingUp || isClosed) && a.isYounger(q, newGrant)) || (isClosed && a.isOpening(grant))
}

// newGrant is how long after its start a grant may still be on its way to being open here: a script logs in at once, and
// a busy host may need some seconds for a provider's keys and the unit.
const newGrant statement.Seconds = 10

// dossierDelay is how long after its start a grant may be unknown although the stream works. It is short, because ssh
// may also offer the certificate of another host's grant, and waits up to twice that for the refusal.
const dossierDelay statement.Seconds = 3

// isYounger reports whether the certificate's window began less than age ago.
func (a *Agent) isYounger(q *wire.Principals, age statement.Seconds) bool {
	cert, err := certs.Parse([]byte(q.KeyType + " " + q.Certificate))
	now := a.clock.Now()
	return err == nil && cert.ValidAfter <= uint64(now) && now < statement.Time(cert.ValidAfter).Add(age)
}

// isOpening reports whether the loop has only just begun to open a grant. It opens old ones too: after a restart, and
// when a provider's keys come late.
func (a *Agent) isOpening(stem broker.Stem) bool {
	w := a.windows.find(stem)
	if w == nil {
		return false
	}
	since := time.Duration(w.dueAt.Load())
	return since != 0 && a.clock.Boot()-since < newGrant.Std()
}

// noteDue notes the first round in which a window that is not open should be.
func (w *window) noteDue(now time.Duration) {
	if w.open == nil {
		w.dueAt.CompareAndSwap(0, int64(now))
	}
}
