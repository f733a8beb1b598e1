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

// waits holds the time limits for delaying an answer.
type waits struct {
	opening time.Duration // how long to wait for the loop to open a grant
	broker  time.Duration // how long to wait for a broker before refusing
}

// waitsKey is the context key for a function that returns a query's time limits. A context deadline is not used,
// because it would start a timer and wake a second thread for every query, and hardly any query has to wait.
type waitsKey struct{}

// maxOpeningWait is the longest wait for a caller that retries, as pim-principals does, or that gives up after 0.8 s.
const maxOpeningWait = 500 * time.Millisecond

// waitsFor returns the time limits for answering a query. On a host that enforces, PAM asks only once and waits up to
// moduleWait.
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

// catchUp tries to reach a broker before a refusal, in case this host has not received a new grant yet. It reports
// whether an update has just arrived, so that the question is worth deciding again.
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
	done  sync.Cond // broadcast after each round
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
	r.mu.Lock() // keeps a round from ending between reading r.count and starting to wait
	defer r.mu.Unlock()
	stop := context.AfterFunc(ctx, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.done.Broadcast()
	})
	defer stop()
	for from := r.count; r.count < from+2 && ctx.Err() == nil; { // two rounds, because the first may have begun before this call
		a.wake.Set()
		r.done.Wait()
	}
}

var errHeardTooLate = errors.New("this host has only just received your grant: run the command again")

// heardTooLate reports whether a refused caller turns out to hold a grant once the host has caught up with a broker.
// The run stays refused, because sudo read its rules before it asked. In observe mode, sudo is never delayed for this.
//
// sudo asks PAM only if a rule matches, for example that of an open grant whose offline limit has passed. A caller
// without any rule has to wait until the host reconnects by itself.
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

// shouldAskAgain reports whether a refused certificate may belong to a grant that is about to open on this host.
func (a *Agent) shouldAskAgain(q *wire.Principals, grant broker.Stem, why error, isCatchingUp bool) bool {
	isClosed := errors.Is(why, errNotOpen)
	mayBeUnderWay := errors.Is(why, ledger.ErrUnknownGrant) && a.isYounger(q, dossierDelay)
	return mayBeUnderWay || ((isCatchingUp || isClosed) && a.isYounger(q, newGrant)) || (isClosed && a.isOpening(grant))
}

// newGrant is how long after its start a grant may still be opening on this host. A script logs in at once, and a busy
// host may need a few seconds to fetch an identity provider's keys and start the unit.
const newGrant statement.Seconds = 10

// dossierDelay is how long after a grant's start its proof may still be in transit on a working stream. It is short,
// because ssh may also offer the certificate of another host's grant, and then waits up to twice this long for the
// refusal.
const dossierDelay statement.Seconds = 3

// isYounger reports whether the certificate's window began less than age ago.
func (a *Agent) isYounger(q *wire.Principals, age statement.Seconds) bool {
	cert, err := certs.Parse([]byte(q.KeyType + " " + q.Certificate))
	now := a.clock.Now()
	return err == nil && cert.ValidAfter <= uint64(now) && now < statement.Time(cert.ValidAfter).Add(age)
}

// isOpening reports whether the loop has only just begun to open a grant. The grant itself may be old, after a restart
// or when an identity provider's keys arrive late.
func (a *Agent) isOpening(stem broker.Stem) bool {
	w := a.windows.find(stem)
	if w == nil {
		return false
	}
	since := time.Duration(w.dueAt.Load())
	return since != 0 && a.clock.Boot()-since < newGrant.Std()
}

// noteDue records when a closed window first became due to open.
func (w *window) noteDue(now time.Duration) {
	if w.open == nil {
		w.dueAt.CompareAndSwap(0, int64(now))
	}
}
