package agent

import (
	"math"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

// removedRules remembers when each sudo rule was removed from each account. A sudo process that started before a
// removal may already have matched the rule, so checkRulesUsed refuses that process.
//
// Times are kernel clock ticks since boot, so that they can be compared with process start times; they do not come from
// Config.Clock. The table holds at most maxRemovedAccounts accounts, and its zero value is ready to use.
type removedRules struct {
	mu        sync.RWMutex // guards byAccount
	byAccount map[statement.Account]map[right]uint64
	// "before" is the time up to which the table may be incomplete. For example, a previous agent or an expiry timer
	// may have removed rules. To be safe, every account is treated as having lost a rule at this time.
	before uint64
}

func ticksAfterBoot() uint64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		return math.MaxUint64 // fail closed: with this removal time, every sudo process seems to have started earlier, and is refused
	}
	return uint64(time.Duration(t.Nano()) / system.Tick)
}

// add notes that the rules of a grant have just been removed.
func (s *removedRules) add(g broker.Grant) { s.addAt(g, ticksAfterBoot()) }

// notYetRemoved is stored as the removal time of sudo rules whose file could not be removed, and which sudo therefore
// still reads.
const notYetRemoved = math.MaxUint64

func (s *removedRules) addAt(g broker.Grant, tick uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byAccount == nil {
		s.byAccount = map[statement.Account]map[right]uint64{}
	}
	if s.byAccount[g.SudoCaller()] == nil {
		s.evictOldest()
		s.byAccount[g.SudoCaller()] = map[right]uint64{}
	}
	for _, r := range commands(g.Sudo) {
		s.byAccount[g.SudoCaller()][r] = tick
	}
}

// maxRemovedAccounts limits the size of removedRules, because every SSO user can add an account to it.
const maxRemovedAccounts = 1024

// evictOldest makes room if the table is full, by dropping the account whose rules were removed longest ago. The caller
// holds mu.
//
// So that the dropped removal is not overlooked, every account is then treated as having lost a rule at that time. This
// rarely hurts, because it refuses only sudo processes that are even older. An example is `exec sudo`, which keeps the
// start time of an old shell.
func (s *removedRules) evictOldest() {
	if len(s.byAccount) < maxRemovedAccounts {
		return
	}

	oldest := statement.Account("")
	oldestAt := uint64(math.MaxUint64)
	for account, removed := range s.byAccount {
		var last uint64
		for _, at := range removed {
			last = max(last, at)
		}
		if last <= oldestAt {
			oldest = account
			oldestAt = last
		}
	}

	delete(s.byAccount, oldest)
	s.before = max(s.before, oldestAt)
}

// lastRemoval returns when a sudo rule was last removed from the account, in clock ticks since boot. It ignores removed
// rules that the account's current rights (has) cover anyway.
func (s *removedRules) lastRemoval(account statement.Account, has []right) uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	last := s.before
	for r, at := range s.byAccount[account] {
		if at > last && !r.isCoveredBy(has) {
			last = at
		}
	}
	return last
}

// lastChange returns when a file was last added to or removed from dir, in clock ticks since boot.
func lastChange(dir string) uint64 {
	now := ticksAfterBoot()
	info, err := os.Stat(dir)
	if err != nil {
		return now
	}
	return now - min(now, uint64(max(0, time.Since(info.ModTime()))/system.Tick))
}
