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

// removedRules holds the rules that accounts had, each with the clock tick after boot in which it was removed: the
// kernel counts the starts of processes in these ticks, whatever Clock says. It holds at most maxRemovedAccounts
// accounts. The zero value has none.
type removedRules struct {
	mu        sync.RWMutex // guards byAccount
	byAccount map[statement.Account]map[right]uint64
	before    uint64 // until then an earlier agent, or a timer without one, may have taken any
}

func ticksAfterBoot() uint64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
		return math.MaxUint64 // then every process is too old
	}
	return uint64(time.Duration(t.Nano()) / system.Tick)
}

// add notes that the rules of a grant have just been removed.
func (s *removedRules) add(g broker.Grant) { s.addAt(g, ticksAfterBoot()) }

// notYetRemoved is the tick of rules whose file could not be removed: sudo still reads them.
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

// maxRemovedAccounts bounds removedRules, to which everybody in a directory may add an account.
const maxRemovedAccounts = 1024

// evictOldest forgets the account whose rules were removed longest ago, if there are too many. That removal then counts
// for everybody, which refuses only `exec sudo` in a shell that is older. The caller holds mu.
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

// lastRemoval returns the last tick in which an account lost a rule that it does not have now.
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
