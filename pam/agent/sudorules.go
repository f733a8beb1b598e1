package agent

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/system"
)

// PAM cannot see which of sudo's rules allowed a run: with any live grant of the account, the agent allows it. So the
// agent keeps two things apart.
//
// The rules of a grant that may start nothing now, as under a stale role, are hidden while another grant of the same
// account may start something. While no grant of the account may, they stay: then the agent refuses through PAM and
// says why, which sudo without a rule would not.
//
// And sudo picks its rule first and asks PAM later. Its caller can stop it in between for as long as they like. So
// every rule that may have allowed a run must be one that a live grant gives now.

// accountsWithSudo returns the accounts that may run sudo now under an open grant.
func (a *Agent) accountsWithSudo() map[statement.Account]bool {
	found := map[statement.Account]bool{}
	s := a.Snapshot()
	a.Ledger.RLock()
	defer a.Ledger.RUnlock()
	for _, e := range a.Ledger.Entries {
		if e.Opened != nil && len(e.Grant.Sudo) > 0 && !found[e.Grant.SudoCaller()] &&
			s.MayStartPart(finding.Sudo, e.Grant) == nil {
			found[e.Grant.SudoCaller()] = true
		}
	}
	return found
}

// hidesRules reports whether a grant's rules must be hidden now.
func (a *Agent) hidesRules(s ledger.Snapshot, g broker.Grant) bool {
	return len(g.Sudo) > 0 &&
		(s.Findings.Withheld[finding.SudoRules] != nil ||
			a.maySudo[g.SudoCaller()] && s.MayStartPart(finding.Sudo, g) != nil)
}

// updateRules removes a grant's sudo rules while PAM would allow their runs by another grant, and writes them again
// after that.
func (a *Agent) updateRules(ctx context.Context, s ledger.Snapshot, e *ledger.Entry, g broker.Grant) {
	hide := a.hidesRules(s, g)
	if hide == e.Opened.RulesHidden || !hide && s.Boot < e.Retry {
		return
	}
	var err error
	if hide {
		err = atomicfile.Remove(a.sudoersPath(g.Stem))
		a.removedRules.add(g)
	} else {
		err = a.Tools.WriteRules(ctx, filepath.Join(a.RunDir, sudoersDir), g)
	}
	if err != nil {
		a.retryRules(e, g, err)
		return
	}
	e.Failures, e.Retry = 0, 0
	e.Gate.Lock()
	opened := *e.Opened
	opened.RulesHidden = hide
	e.Opened = &opened
	e.Gate.Unlock()
	a.Log.Info("sudo rules of a grant that may start nothing now", "grant", g.ID, "stand", !hide)
}

// retryRules sets when the agent writes a grant's rules again after an error.
func (a *Agent) retryRules(e *ledger.Entry, g broker.Grant, err error) {
	a.progress.unwritten.Store(&grantFailure{g.Stem, err})
	e.Failures++
	e.Retry = a.Clock.Boot() + min(longPause, shortPause<<min(e.Failures, 5))
	a.Log.Error("sudo rules are not as they should be, trying again", "grant", g.ID, "error", err)
}

// removedRules holds the rules that accounts had, each with the clock tick after boot in which it was removed: the
// kernel counts the starts of processes in these ticks, whatever Clock says. It holds no more rules than policies ever
// gave. The zero value has none.
type removedRules struct {
	mu        sync.RWMutex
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

// add records that the rules of a grant have just been removed.
func (s *removedRules) add(g broker.Grant) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := ticksAfterBoot()
	if s.byAccount == nil {
		s.byAccount = map[statement.Account]map[right]uint64{}
	}
	if s.byAccount[g.SudoCaller()] == nil {
		s.byAccount[g.SudoCaller()] = map[right]uint64{}
	}
	for _, r := range commands(g.Sudo) {
		s.byAccount[g.SudoCaller()][r] = now
	}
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

// checkRulesUsed reports why a sudo run may not go on, though its caller holds live grants: a rule that these grants do
// not give may have allowed it.
func (a *Agent) checkRulesUsed(live []ledger.View, name statement.Account, uid uint32, p *system.Peer) error {
	var has []right
	for _, v := range live {
		has = append(has, commands(v.Sudo)...)
	}
	for _, e := range a.openings.ForSudo(name, uid) {
		e.Gate.RLock()
		opened := e.Opened
		e.Gate.RUnlock()
		if opened == nil || opened.RulesHidden {
			continue
		}
		if len(missing(commands(opened.As.Sudo), has)) == 0 {
			continue
		}
		if opened.As.SudoFrom != "" && a.Snapshot().MayStartPart(finding.Sudo, opened.As) == nil {
			return fmt.Errorf("role %s gives %s more sudo rules just now, and sudo cannot tell its holder from you: ask a steward to give the roles different accounts", opened.As.Role, name)
		}
		a.Wake.Set() // the loop removes them
		return fmt.Errorf("grant %s may start nothing now, and its sudo rules still stand: try again in a moment",
			opened.As.ID)
	}
	last := a.removedRules.lastRemoval(name, has)
	if last == 0 {
		return nil // none was ever taken; asking the kernel when a process began takes longer than all of the above
	}
	process, err := p.Process()
	if err != nil {
		return err
	}
	if process.Start <= last {
		return errors.New("this sudo began before your sudo rules changed: type it again, and not behind exec")
	}
	return nil
}

// SudoGrantOf returns the first of an account's live grants with sudo, under which its sessions are reported. It
// returns none for a shared account in which several people hold one.
func (a *Agent) SudoGrantOf(name string) (broker.Stem, bool) {
	host := a.Ledger.Facts().Host
	found := slices.DeleteFunc(a.Ledger.Grants(), func(v ledger.View) bool {
		return string(v.SudoCaller()) != name || len(v.Sudo) == 0 || ledger.NotForHost(v.Grant, host) != nil
	})
	if len(found) == 0 || slices.ContainsFunc(found, func(v ledger.View) bool { return v.Person != found[0].Person }) {
		return "", false
	}
	return found[0].Stem, true
}
