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

// This file delays an answer to sshd or sudo while a grant is still arriving or being set up. After the wait, the query
// goes through all checks again, so nothing in this file can allow a session.

// waits holds the time limits for delaying an answer.
type waits struct {
	opening time.Duration // how long to wait for the loop to open a grant
	broker  time.Duration // how long to wait for a broker before refusing
}

// waitsKey is the context key for a function that returns a query's time limits. A context deadline is not used,
// because it would start a timer and wake a second thread for every query, and hardly any query has to wait.
type waitsKey struct{}

// maxOpeningWait limits how long an answer is delayed for pim-principals, which retries by itself, and for the PAM
// module in observe mode, which gives up after 0.8 s.
const maxOpeningWait = 500 * time.Millisecond

// waitsFor returns how long the answer to a query may be delayed. The limits are longer for the PAM module on an
// enforcing host, because it does not retry, and waits up to moduleWait.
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

// awaitOpening waits for the agent's loop to finish another round, in which it may open a grant. It gives up at the
// time limit of the current query.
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

// awaitRound wakes the agent's loop, and waits until it has processed every grant once more, or until ctx ends. A login
// needs this if it arrives just as its grant is being opened.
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

// heardTooLate is called when sudo has been refused. It fetches updates from a broker, and reports whether the user has
// a usable grant after all. If so, the user is told to run the command again; this run stays refused, because sudo has
// already read its rules. In observe mode it does nothing, so as not to delay sudo.
//
// This helps only if some sudo rule matched, because sudo does not ask PAM otherwise. An example is the rule of a grant
// that is unusable because the host has been offline. A user without any rule has to wait until the host reconnects by
// itself.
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

// dossierDelay is how long after a grant's start its proof may still be on the way to this host. For that long, a login
// with an unknown grant's certificate is retried instead of refused. It is short because ssh may also offer a
// certificate that is meant for another host, which then delays the login by up to twice this time.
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
