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

// This file delays an answer to sshd or sudo while a grant is still arriving or being set up, or the host is being
// checked. After the wait, the query goes through all checks again, so nothing in this file can allow a session.

// waits holds the time limits for delaying an answer.
type waits struct {
	opening time.Duration // how long to wait for the loop to open a grant, or for a check of the host
	broker  time.Duration // how long to wait for a broker before refusing
}

// waitsKey is a context key. Its value is a function that returns how long the answer to the current query may be
// delayed.
//
// A context deadline would be simpler, but it would start a timer and wake a second thread for every query, although
// hardly any query has to wait.
type waitsKey struct{}

// maxOpeningWait is the longest wait for a grant when the client needs a quick answer. There are two such clients:
// pim-principals, which can ask again, and the PAM module in observe mode, which gives up after 0.8 s.
const maxOpeningWait = 500 * time.Millisecond

// waitsFor returns how long the answer to a query may be delayed. The PAM module on an enforcing host gets the longest
// limits. It asks only once, but is prepared to wait as long as moduleWait.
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

// catchUp is called before refusing a query. It tries to reach a broker, in case the user has a new grant that this
// host has not received yet. It returns true if an update has just arrived, in which case the caller should evaluate
// the query again.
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

// awaitCheck waits for the check of this host if a query was refused for lack of one. It reports whether the caller should
// evaluate the query again.
func (a *Agent) awaitCheck(ctx context.Context, why error) bool {
	if !errors.Is(why, errUnchecked) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, waitsOf(ctx).opening)
	defer cancel()
	for a.clock.Sleep(ctx, 50*time.Millisecond) {
		if a.config.IsChecked() {
			return true
		}
	}
	return false
}

// rounds counts how often the agent's loop has gone through all grants, so that other goroutines can wait for the next
// pass. A pass that was cut short is not counted.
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

var errGrantJustArrived = errors.New("this host has only just received your grant: run the command again")

// grantJustArrived is called when sudo has been refused. It fetches updates from a broker, and reports whether the user has
// a usable grant after all. If so, the user is told to run the command again. The current run stays refused, because
// sudo has already read its rules. In observe mode grantJustArrived does nothing, so as not to delay sudo.
//
// sudo normally asks PAM only after a rule has matched, so this helps only users who already have a rule. For example,
// their grant may be set up, but unusable because the host has been offline. Other users have to wait until the host
// reconnects by itself.
func (a *Agent) grantJustArrived(ctx context.Context, uid uint32, name statement.Account) bool {
	if !a.IsEnforcing() || !a.catchUp(ctx) {
		return false
	}
	err := a.retryWhenOpen(ctx, func() error {
		_, again := a.sudoGrantsNow(uid, name)
		return again.why
	})
	return err == nil || errors.Is(err, errNotOpen)
}

// shouldAskAgain reports whether pim-principals should retry a certificate that was just refused, because its grant may
// be about to arrive or to be set up on this host.
func (a *Agent) shouldAskAgain(q *wire.Principals, grant broker.Stem, why error, isCatchingUp bool) bool {
	isClosed := errors.Is(why, errNotOpen)
	mayBeUnderWay := errors.Is(why, ledger.ErrUnknownGrant) && a.isYounger(q, dossierDelay)
	return mayBeUnderWay || ((isCatchingUp || isClosed) && a.isYounger(q, newGrant)) || (isClosed && a.isOpening(grant))
}

// newGrant is how long a login may have to wait for a grant that has just started. A script logs in as soon as it has
// the grant, while a busy host may need a few seconds to fetch an identity provider's keys and start the systemd unit.
const newGrant statement.Seconds = 10

// dossierDelay is how long a new grant may take to reach this host. If a certificate names an unknown grant and is
// younger than this, it is retried instead of refused.
//
// The time is short because ssh may also offer a new certificate that is meant for another host. That grant never
// arrives, and the retries delay the login by up to twice this time.
const dossierDelay statement.Seconds = 3

// isYounger reports whether the certificate in q became valid within the last "age" seconds.
func (a *Agent) isYounger(q *wire.Principals, age statement.Seconds) bool {
	cert, err := certs.Parse([]byte(q.KeyType + " " + q.Certificate))
	now := a.clock.Now()
	return err == nil && cert.ValidAfter <= uint64(now) && now < statement.Time(cert.ValidAfter).Add(age)
}

// isOpening reports whether the agent began to set up a grant within the last few seconds, and has not finished. That
// can happen long after the grant's start, for example after a restart or when an identity provider's keys arrive late.
func (a *Agent) isOpening(stem broker.Stem) bool {
	w := a.windows.find(stem)
	if w == nil {
		return false
	}
	since := time.Duration(w.dueAt.Load())
	return since != 0 && a.clock.Boot()-since < newGrant.Std()
}

// noteDue records the time at which a grant began waiting to be set up. It does nothing if the grant is already set up
// or waiting.
func (w *window) noteDue(now time.Duration) {
	if w.open == nil {
		w.dueAt.CompareAndSwap(0, int64(now))
	}
}
