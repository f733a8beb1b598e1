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

// removedRules remembers when each sudo rule was removed from each account. checkRulesUsed needs this, because a sudo
// process that started earlier may still have matched the rule. Times are kernel clock ticks since boot, like the start
// times of processes, and do not come from Clock. It holds at most maxRemovedAccounts accounts. The zero value is
// empty.
type removedRules struct {
	mu        sync.RWMutex // guards byAccount
	byAccount map[statement.Account]map[right]uint64
	// Removals up to this tick are unknown, for example those by an earlier agent or a timer. So every account is
	// assumed to have lost a rule then.
	before uint64
}

func ticksAfterBoot() uint64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		return math.MaxUint64 // fail closed: every process counts as older than the removal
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

// evictOldest makes room in a full table by dropping the account whose rules were removed longest ago. To stay safe,
// all accounts are then treated as having lost a rule at that time. That refuses only sudo processes that started even
// earlier, as with `exec sudo` in an old shell. The caller holds mu.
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

// lastRemoval returns the last time, in ticks since boot, at which an account lost a sudo rule that it still lacks.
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

// lastChange returns the tick in which a file was last added to a directory or removed from it.
func lastChange(dir string) uint64 {
	now := ticksAfterBoot()
	info, err := os.Stat(dir)
	if err != nil {
		return now
	}
	return now - min(now, uint64(max(0, time.Since(info.ModTime()))/system.Tick))
}
