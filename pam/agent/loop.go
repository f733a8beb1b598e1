package agent

import (
	"context"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/statement"
)

// loopState needs no lock, because only the loop uses it.
type loopState struct {
	// These two maps are computed at the start of each round. Any change to their inputs starts another round.
	extensions map[broker.GrantID][]broker.Stem // extensions, keyed by the grant that they extend
	maySudo    map[statement.Account]bool       // the accounts that may run sudo now

	lostRights lostRights
	isIdle     bool          // this round of the loop is a routine poll: no event triggered it, and no deadline is near
	watchdogAt time.Duration // boottime of the last call of Watchdog; 0 before the first
}

// Limits on how long the agent's loop sleeps. While a grant is open, the loop notices a change of the wall clock within
// a second.
const (
	shortPause = time.Second
	longPause  = 30 * time.Second
)

// pauseAfter returns the backoff after consecutive failures, so that retries do not overload systemd.
func pauseAfter(failures int) time.Duration {
	return backoff.Pauses{First: shortPause, Max: longPause}.After(failures)
}

// In a routine round, which no event triggered, the loop sleeps for yieldPause after every batchSize grants. So even
// with ten thousand grants, a login or sudo run competes with the loop for less than a millisecond.
const (
	batchSize  = 100
	yieldPause = 200 * time.Microsecond
	// snapshotLife is how long the loop may reuse a snapshot of the clocks and the ledger while it goes through the grants.
	snapshotLife = time.Millisecond
)

// runLoop is the only goroutine that opens and ends grants.
func (a *Agent) runLoop(ctx context.Context) {
	for {
		a.progress.busySince.Store(int64(a.clock.Boot()))
		pause := a.reconcile(ctx)
		a.progress.busySince.Store(0)
		select {
		case <-ctx.Done():
			return
		case <-a.wake:
		case <-a.reload:
			if err := a.ledger.Reload(); err != nil {
				a.log.Error("cannot reload the state directory; the grants and the policy in memory stay in effect", "error", err)
			}
		case <-a.clock.After(pause):
			// The loop sleeps less than shortPause only to meet a deadline, and then the next round is urgent.
			a.loop.isIdle = pause >= shortPause
		}
	}
}

// reconcile runs one round, which makes the host match the ledger. It ends grants before it opens any, and returns how
// long the loop may sleep.
func (a *Agent) reconcile(ctx context.Context) time.Duration {
	select {
	case <-a.wake: // this round handles the pending wake-up too
		a.loop.isIdle = false
	default:
	}
	hasEvent := func() bool { return len(a.wake) > 0 || len(a.reload) > 0 }

	a.ledger.Maintain()
	if mayHaveClaims(a.Policy()) {
		a.claimsDue.Set()
	}
	a.loop.extensions = a.ledger.Extensions()
	a.loop.maySudo = a.accountsWithSudo()
	// Call checkNewRevision after accountsWithSudo, because it may close a grant for a moment. accountsWithSudo would
	// then conclude that the account has no usable grant. That would wrongly restore the sudo rules of the account's
	// unusable grants; see sudorules.go.
	a.checkNewRevision()
	pause := a.endSessionsWithoutRights(ctx)

	var due []*window // the grants that must be opened or repaired
	unitsChanged := len(a.windows.all) > 0 && a.config.Units.MayHaveChanged()
	s := a.Snapshot()
	for i, w := range a.windows.match(a.ledger.Stems()) {
		endsBatch := (i+1)%batchSize == 0
		if endsBatch && a.loop.isIdle && !hasEvent() {
			<-a.clock.After(yieldPause)
		}
		isStale := a.clock.Wall().Sub(s.Wall).Abs() > snapshotLife
		// Most grants take only a microsecond to process, so many can share one snapshot. But ending a grant can take
		// half a second, so take a new snapshot once the current one is old.
		if isStale {
			s = a.Snapshot()
			a.signalAlive(s.Boot)
		}
		if unitsChanged {
			a.checkUnit(s, w)
		}
		a.warnBeforeEnd(s.Moment, w)
		pause = min(pause, a.endIfOver(ctx, s, w))
		if _, rest := a.untilDue(s, w); rest > 0 {
			pause = min(pause, rest)
		} else {
			w.noteDue(s.Boot)
			due = append(due, w)
		}
	}

	nextChange := a.clock.Boot() + pause
	isComplete := true
	for i, w := range due {
		s := a.Snapshot()
		deadlinePassed := i > 0 && s.Boot >= nextChange
		if hasEvent() || deadlinePassed { // a grant may have to end, which is more urgent than opening others
			pause = 0
			isComplete = false
			break
		}
		a.signalAlive(s.Boot)
		// Each time that we open a grant, also continue ending sessions. After a policy revision there may be many
		// grants to reopen, and that must not delay the sessions that have to end.
		untilEnd := a.endIfOver(ctx, s, w)
		untilOpen := a.openIfDue(ctx, w)
		untilSessionCheck := a.endSessionsWithoutRights(ctx)
		pause = min(pause, untilEnd, untilOpen, untilSessionCheck)
	}

	a.removeEndedSessions()
	a.config.RunSpace.Refill()
	a.ledger.Prune(a.windows.onMachine())
	if isComplete {
		a.rounds.finish()
	}
	a.signalAlive(a.clock.Boot())
	a.loop.isIdle = false
	return pause
}
