package follow

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/storage"
)

// warnings holds the follower's findings, at most one per finding ID. The zero value is empty.
type warnings struct {
	mu         sync.Mutex // guards the fields below
	byID       map[finding.ID]finding.Finding
	copyAt     netip.Addr    // address of the last clone that presented this host's identity
	copySeenAt time.Duration // boottime at which the clone was last seen

	// If this host has exceeded its daily limit of reports, this is when the brokers will accept them again. The value
	// comes from the latest heartbeat.
	hardLimitUntil statement.Time
}

func (w *warnings) set(f finding.Finding) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byID == nil {
		w.byID = map[finding.ID]finding.Finding{}
	}
	w.byID[f.ID] = f
}

func (w *warnings) clear(id finding.ID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.byID, id)
}

func (w *warnings) sawCopy(at netip.Addr, now time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.copyAt = at
	w.copySeenAt = now
}

func (w *warnings) sawHardLimit(until statement.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hardLimitUntil = until
}

// hardLimitFinding returns a finding while the brokers refuse this host's reports because of its daily limit.
func (w *warnings) hardLimitFinding(now statement.Time) []finding.Finding {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now >= w.hardLimitUntil {
		return nil
	}
	return []finding.Finding{finding.New(finding.DailyCeiling, "reports",
		"this host has reached its daily ceiling of reports; until "+w.hardLimitUntil.String()+
			", its logins and sudo runs still work but are missing from the audit log",
		"find what reports so often with journalctl -u pim-hostd and stop it; stewards can raise daily_budget.host")}
}

func (w *warnings) list(now time.Duration) []finding.Finding {
	w.mu.Lock()
	defer w.mu.Unlock()
	found := slices.SortedFunc(maps.Values(w.byID), func(a, b finding.Finding) int { return cmp.Compare(a.ID, b.ID) })
	if w.copyAt.IsValid() && now-w.copySeenAt <= rebootTime {
		found = append(found, finding.New(finding.MachineCopied, w.copyAt.String(),
			"a clone of this machine is running at that address, with this host's keys", storage.CloneHint))
	}
	return found
}
