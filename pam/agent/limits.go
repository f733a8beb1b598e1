package agent

import (
	"maps"
	"slices"
	"time"

	"pim-ssh/broker"
	"pim-ssh/pam/ledger"
)

// limits bound the dossiers and session connections that the agent keeps. At a limit the host loses access, never an
// end.
type limits struct {
	dossiers    int // in memory and on disk; those that open nothing make room
	connections int // connections kept for sessions; beyond these, sudo asks open_session
}

func defaultLimits() limits {
	return limits{dossiers: 4096, connections: 4096}
}

// LimitsUsed returns for each limit of the agent how much of it is used, from 0 to 1.
func (a *Agent) LimitsUsed() map[string]float64 {
	return map[string]float64{"ends": a.EndsUsed(),
		"session_connections": float64(a.sessions.Connections()) / float64(a.limits.connections)}
}

// idleUnitLife is how long the unit of a lapsed grant stays for its extension while it has no session. Without this
// limit a chain of short extensions would keep a unit and two timers for each.
const idleUnitLife = time.Minute

// hasNothingToCarry reports whether a grant lapsed a while ago and has no session.
func (a *Agent) hasNothingToCarry(e *ledger.Entry, stem broker.Stem) bool {
	return e.Opened == nil && a.Clock.Remaining(e.End) < -idleUnitLife && len(a.sessions.OfGrant(stem)) == 0
}

// dropIdleDossiers drops dossiers that open nothing here when there are too many: those of ended grants first, whose
// tombstones stay. Only the loop calls it, because only the loop knows which grants have something on the machine.
func (a *Agent) dropIdleDossiers() {
	a.Ledger.RLock()
	crowded := len(a.Ledger.Entries) > a.limits.dossiers
	a.Ledger.RUnlock()
	if !crowded {
		return
	}
	a.Spool.Lock() // over both disk and ledger, as TakeDossier does
	defer a.Spool.Unlock()
	for _, stem := range a.idleStems() {
		if len(a.Ledger.Entries) <= a.limits.dossiers {
			break
		}
		a.Ledger.Lock()
		delete(a.Ledger.Entries, stem)
		a.Ledger.Unlock()
		if err := a.Spool.DropDossier(stem); err != nil {
			a.Log.Error("dossier not dropped", "grant", stem.Grant(), "error", err)
		}
	}
}

// idleStems lists grants that open nothing here and have nothing on the machine: first those that were ended, then
// those whose dossier proves no grant of this host.
func (a *Agent) idleStems() []broker.Stem {
	busy := a.Ledger.Busy()
	a.Ledger.RLock()
	defer a.Ledger.RUnlock()
	var ended, useless []broker.Stem
	for _, stem := range slices.Sorted(maps.Keys(a.Ledger.Entries)) {
		e := a.Ledger.Entries[stem]
		switch {
		case busy[e] || e.EndNotOnDisk:
		case e.Ended != nil:
			ended = append(ended, stem)
		case e.Refused != nil || ledger.NotForHost(e.Grant, a.Ledger.Host) != nil:
			useless = append(useless, stem)
		}
	}
	return append(ended, useless...)
}
