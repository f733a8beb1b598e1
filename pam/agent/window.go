package agent

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/groups"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

// window is the state of one grant on this machine. The zero window allows nothing.
type window struct {
	stem broker.Stem

	// gate guards the fields open and joined. Query handlers hold the read lock while they move a process into the
	// grant's unit. Only the agent's loop writes those fields, under the write lock. So once the loop has set open to
	// nil, no process can enter the unit and escape the kill. The loop reads both fields without the lock.
	gate   sync.RWMutex
	open   *openWindow // set while the grant is set up and sessions may start; otherwise nil
	joined bool        // the account may be in the grant's Unix groups, through files in /run/userdb

	dueAt atomic.Int64 // the boottime at which the grant began waiting to be set up, or 0; only the agent's loop writes it

	hasLostExtension atomic.Bool // see Agent.HasLostExtension

	// Only the agent's loop uses the remaining fields.
	onMachine   bool              // the grant may have units in systemd or files in /run
	end         clock.Deadline    // no session starts after this
	sessionsEnd clock.Deadline    // when running sessions end: with the grant, or later if it is extended
	extension   broker.GrantID    // the extension that set sessionsEnd, if any
	timersFor   statement.Time    // the end time that this agent has verified in the systemd timers; 0 if not verified
	membership  groups.Membership // the group memberships, which the timers remove
	// A finding has suspended the grant, so its setup was removed, except for the file that holds its deadline.
	withheld bool
	// awaitsBase is set if this grant is an extension that has ended, but sessions of the earlier grants are still
	// running. Its end is not reported until they are gone; see endContinuedSessions.
	awaitsBase    bool
	endUnreported bool          // the grant ended before the agent restarted, and was not fully cleaned up
	rulesToRemove *broker.Grant // set while the grant's sudoers file could not be removed
	lastWarning   warning
	termination   expiry.Termination

	failedOpens, failedEnds int    // consecutive failures
	refusedGroups           string // why some of the grant's groups cannot be given, as last logged
	// The remaining fields are times on the boottime clock.
	nextOpenAt, nextEndAt, nextJoinAt time.Duration // the earliest retry after a failure
	nextLookupAt                      time.Duration // when to repeat a lookup of the groups that timed out, or 0
	// Until this time, the agent looks for logins that started just as the groups were being added. Those may have the
	// groups without being in the grant's unit; see groups.Memberships.KillOutsideUnits.
	lateLoginsUntil time.Duration
	claimSeenAt     time.Duration // when the loop began waiting for the check of the user's account name
}

// openWindow describes how an open grant is currently set up on this host. It is immutable: to change it, pass a new
// value to setOpen.
type openWindow struct {
	cgroup           system.Cgroup
	end, sessionsEnd clock.Deadline
	grant            broker.Grant  // the grant as written to the sudoers file
	rulesHidden      bool          // the grant's sudoers file is removed for now; see sudorules.go
	sudo             sudoers.Tools // the sudo that the rules were written for
	membership       groups.Membership
}

// setOpen lets sessions start under the grant, or prevents that if open is nil. It waits for query handlers that are
// moving a process into the unit.
func (w *window) setOpen(open *openWindow) {
	w.gate.Lock()
	defer w.gate.Unlock()
	w.open = open
	w.dueAt.Store(0)
}

func (w *window) setJoined(joined bool) {
	w.gate.Lock()
	defer w.gate.Unlock()
	w.joined = joined
}

// windows maps each grant in the ledger to its window struct, which tracks the grant's setup on this host. The zero
// value is ready to use.
type windows struct {
	// mu guards the map, and is held only for single accesses. Only the agent's loop writes the map, so the loop may
	// read it without mu.
	mu  sync.RWMutex
	all map[broker.Stem]*window
}

// find returns a grant's window; nil if the loop has not seen the grant.
func (ws *windows) find(stem broker.Stem) *window {
	ws.mu.RLock()
	defer ws.mu.RUnlock()
	return ws.all[stem]
}

// state returns the fields "open" and "joined" of a grant's window. The first result is nil unless the grant is set up
// now.
func (ws *windows) state(stem broker.Stem) (open *openWindow, joined bool) {
	w := ws.find(stem)
	if w == nil {
		return nil, false
	}
	w.gate.RLock()
	defer w.gate.RUnlock()
	return w.open, w.joined
}

// of returns a grant's window, creating it if needed. Only the agent's loop may call this method and those below.
func (ws *windows) of(stem broker.Stem) *window {
	if w := ws.all[stem]; w != nil {
		return w
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.all == nil {
		ws.all = map[broker.Stem]*window{}
	}
	ws.all[stem] = &window{stem: stem}
	return ws.all[stem]
}

// match returns the window struct of each given grant, in the same order, creating it if needed. stems must list all
// grants in the ledger, sorted.
//
// The windows of other grants are discarded. That is safe, because the ledger never drops a grant that is still set up
// on this host.
func (ws *windows) match(stems []broker.Stem) []*window {
	matched := make([]*window, len(stems))
	for i, stem := range stems {
		matched[i] = ws.of(stem)
	}
	if len(ws.all) > len(stems) {
		ws.mu.Lock()
		defer ws.mu.Unlock()
		maps.DeleteFunc(ws.all, func(stem broker.Stem, _ *window) bool {
			_, isHeld := slices.BinarySearch(stems, stem)
			return !isHeld
		})
	}
	return matched
}

// onMachine returns the grants that may have units in systemd or files in /run.
func (ws *windows) onMachine() (stems []broker.Stem) {
	for stem, w := range ws.all {
		if w.onMachine {
			stems = append(stems, stem)
		}
	}
	return stems
}

// cgroupOf returns the cgroup of a grant's unit, even if an earlier agent created it and this one has not opened the
// grant.
func (a *Agent) cgroupOf(stem broker.Stem) (cgroup system.Cgroup, exists bool) {
	if open, _ := a.windows.state(stem); open != nil {
		return open.cgroup, true
	}
	return a.config.Units.Cgroup(stem)
}

func (a *Agent) sudoersPath(stem broker.Stem) string {
	return filepath.Join(a.config.RunDir, sudoersDir, stem.SudoersFile())
}

// windowFile is the content of /run/pim-ssh/open/<stem>.json. It holds the grant's end on the boottime clock, which
// nobody can set. The file stays after the timers have fired, so that a restarted agent knows that the grant is over
// even if the wall clock was set back.
type windowFile struct {
	Grant    broker.GrantID    `json:"grant"`
	Until    statement.Time    `json:"until"`
	BootID   string            `json:"boot_id"`
	Boottime int64             `json:"boottime"` // nanoseconds of CLOCK_BOOTTIME at which the window ends
	Member   groups.Membership `json:"member,omitzero"`
}

func (a *Agent) windowFilePath(stem broker.Stem) string {
	return filepath.Join(a.config.RunDir, openDir, string(stem)+".json")
}

func (a *Agent) saveWindowFile(w *window, g broker.Grant) error {
	data, err := json.Marshal(windowFile{
		Grant:    g.ID,
		Until:    g.Until,
		BootID:   a.config.BootID,
		Boottime: int64(w.end.Boot),
		Member:   w.membership,
	})
	if err != nil {
		return err
	}
	return atomicfile.Write(a.windowFilePath(g.Stem), data, 0o600)
}

func (a *Agent) readWindowFile(stem broker.Stem) (f windowFile, err error) {
	data, err := os.ReadFile(a.windowFilePath(stem))
	if err == nil {
		err = statement.DecodeStrict(data, &f)
	}
	return f, err
}

// deadlineOf returns when a grant expires, on both clocks. The boottime deadline is never later than the one that was
// saved in the window file during this boot, so setting the wall clock back gains no time. If the grant has been
// shortened since, the saved deadline is brought forward by the same amount.
func (a *Agent) deadlineOf(g broker.Grant) (clock.Deadline, error) {
	d := a.clock.Deadline(g.Until)
	f, err := a.readWindowFile(g.Stem)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return d, nil
	case err != nil:
		return clock.Deadline{}, fmt.Errorf("cannot read the window file of %s: %w", g.ID, err)
	case f.BootID == a.config.BootID:
		shortenedBy := max(0, f.Until.Sub(g.Until).Std())
		d.Boot = min(d.Boot, time.Duration(f.Boottime)-shortenedBy)
	}
	return d, nil
}
