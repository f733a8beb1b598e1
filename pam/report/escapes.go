package report

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/mask"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/system"
)

// escapeWatcher finds processes that were started under a grant but have left its systemd unit, and so survive the
// grant. Only root can move a process out.
//
// It recognises such a process by two traces, which root would have to remove deliberately. First, the watcher
// regularly lists the unit's processes, and may have seen the process or its session leader there. Second, the
// process's environment may contain the grant holder's uid in SUDO_UID, or the path of the grant's socket directory.
//
// A process that was started through systemd, cron or at(1) has neither trace. In that case, the scan for changed files
// reports the new unit or job file.
type escapeWatcher struct {
	agent  Agent
	clock  clock.Clock
	bootID string
	proc   string               // /proc
	inUse  func(...broker.Stem) // called at each sample with the grants that have sessions
	begun  clock.Event          // set whenever a session starts

	mu   sync.Mutex                              // guards seen
	seen map[broker.Stem]map[system.Process]bool // for each grant, the processes that we have seen in its systemd unit
}

// samplePause is the time between two samples of the units.
const samplePause = time.Second

// maxSeen is how many processes are remembered for one grant.
const maxSeen = 4096

func newEscapeWatcher(c Config) *escapeWatcher {
	return &escapeWatcher{clock: c.Clock, bootID: c.BootID, proc: "/proc", begun: clock.NewEvent(),
		seen: map[broker.Stem]map[system.Process]bool{}}
}

// sample remembers the processes that are in a grant's unit now.
func (w *escapeWatcher) sample(stem broker.Stem, cgroup system.Cgroup) {
	pids, err := cgroup.PIDs()
	if err != nil || len(pids) == 0 {
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen[stem] == nil {
		w.seen[stem] = map[system.Process]bool{}
	}
	if len(w.seen[stem])+len(pids) > maxSeen {
		w.dropDead(stem)
	}

	for _, pid := range pids {
		if len(w.seen[stem]) >= maxSeen {
			return
		}
		if s, err := w.stat(pid); err == nil {
			w.seen[stem][s.Process] = true
		}
	}
}

// dropDead removes processes that have exited, to make room. The caller holds mu.
func (w *escapeWatcher) dropDead(stem broker.Stem) {
	for p := range w.seen[stem] {
		if s, err := w.stat(p.PID); err != nil || s.Process != p {
			delete(w.seen[stem], p)
		}
	}
}

func (w *escapeWatcher) forget(stem broker.Stem) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.seen, stem)
}

func (w *escapeWatcher) stat(pid int) (system.Stat, error) {
	data, err := w.readProc(pid, "stat")
	if err != nil {
		return system.Stat{}, err
	}
	return system.ParseStat(pid, data)
}

// realUID reads a process's real uid.
func (w *escapeWatcher) realUID(pid int) (uint32, error) {
	status, err := w.readProc(pid, "status")
	if err != nil {
		return 0, err
	}
	return system.ParseRealUID(pid, status)
}

// run samples the units of all sessions once a second, until ctx ends.
func (w *escapeWatcher) run(ctx context.Context) {
	for ctx.Err() == nil {
		units := w.agent.UnitsWithSessions()
		for stem, cgroup := range units {
			w.inUse(stem)
			w.sample(stem, cgroup)
		}
		awaitPoll(ctx, w.clock, samplePause, len(units) == 0, w.begun)
	}
}

// escape is a process of a grant that still runs outside of every grant's unit.
type escape struct {
	system.Stat
	uid          uint32
	group, why   string // its cgroup, and what links it to the grant
	isDHCPClient bool   // the agent itself moved it
}

// search finds the processes that have left a grant's unit.
func (w *escapeWatcher) search(stem broker.Stem, b baseline, hasWindowFile func(broker.Stem) bool) (found []escape, _ error) {
	if b.Boot != w.bootID {
		return nil, nil // no process survives a reboot
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	entries, err := os.ReadDir(w.proc)

	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		s, err := w.stat(pid)
		if err != nil || s.Started() < time.Duration(b.Since)-system.Tick {
			continue
		}
		uid, err := w.realUID(pid)
		if err != nil || (uid != 0 && !slices.Contains(b.Uids, uid)) {
			continue
		}

		group := w.cgroup(pid)
		// Rule out as many processes as possible by their cgroup first. The checks below read the process's memory,
		// which can block if that memory is mapped from a hung file system.
		if group == "" || endsWithGrant(group, hasWindowFile) {
			continue
		}

		why := w.reason(stem, b, s)
		isDHCPClient := strings.HasPrefix(group, "/system.slice/"+expiry.DHCPScope+string(stem))
		if isDHCPClient {
			why = "the unit that keeps a restarted DHCP client running"
		}
		if why != "" {
			found = append(found, escape{s, uid, group, why, isDHCPClient})
		}
	}
	return found, err
}

// find describes the processes that have left a grant's unit, for the report of changes left behind.
func (w *escapeWatcher) find(stem broker.Stem, b baseline) (items []string) {
	found, err := w.search(stem, b, w.agent.HasWindowFile)
	if err != nil {
		return []string{"unknown: processes: " + hostprivileges.Escape(err.Error())}
	}
	for _, e := range found {
		if w.isPodmanHelper(e.PID, e.uid) { // only the report of changes left behind omits these
			continue
		}
		command := w.command(e.Stat)
		items = append(items, fmt.Sprintf("planted: process %d: %s, uid %d, in %s, %s", e.PID,
			hostprivileges.Escape(text.Shorten(command, shortCommand)), e.uid, hostprivileges.Escape(e.group), e.why))
		if e.isDHCPClient && len(command) > shortCommand {
			items = append(items, wholeCommand(e.PID, command)...)
		}
	}
	return items
}

// MovedProcesses names the running processes that have left a grant's unit, including those in the holder's own
// account. It may block on a hung file system.
func (r *Reporter) MovedProcesses(g broker.Grant, hasWindowFile func(broker.Stem) bool) (names []string, _ error) {
	var b baseline
	r.leftovers.mu.Lock()
	if saved := r.leftovers.baselines[g.Stem]; saved != nil && !saved.reach.idle {
		b = *saved
		b.Uids = append(slices.Clone(b.Uids), b.Holder)
	}
	r.leftovers.mu.Unlock()
	if b.Uids == nil {
		return nil, nil
	}

	// Search the whole window. The baseline may be from before a reboot, or from a later agent than the first session.
	b.Since = min(b.Since, int64(r.clock.Boot()-r.clock.Wall().Sub(g.From.Std())))
	b.Boot = r.leftovers.BootID
	found, err := r.leftovers.escapes.search(g.Stem, b, hasWindowFile)
	for _, e := range found {
		if e.IsRunning() && !e.isDHCPClient {
			names = append(names, e.Name)
		}
	}
	return names, err
}

// shortCommand is how much of a command line fits into an item beside the other facts about its process.
const shortCommand = 120

// wholeCommand spreads a command line over as many items as it needs. Any argument of a DHCP client can name a script,
// which then runs as root at every lease.
func wholeCommand(pid int, command string) (items []string) {
	for _, word := range strings.Fields(hostprivileges.Escape(command)) {
		if len(items) == 0 || len(items[len(items)-1])+len(word) >= statement.MaxItem {
			items = append(items, fmt.Sprintf("planted: process %d: command line, part %d:", pid, len(items)+1))
		}
		items[len(items)-1] += " " + word
	}
	return items
}

// endsWithGrant reports whether a cgroup is inside a grant's systemd unit, so that its processes will be killed when
// that grant ends. Root could create a unit that only has the name of a grant's unit. So it also checks that the agent
// really opened that grant.
func endsWithGrant(group string, hasWindowFile func(broker.Stem) bool) bool {
	return slices.ContainsFunc(strings.Split(group, "/"), func(part string) bool {
		stem, err := broker.ParseUnit(part)
		return err == nil && hasWindowFile(stem)
	})
}

// reason returns the evidence that links a process to a grant, or "" if there is none.
func (w *escapeWatcher) reason(stem broker.Stem, b baseline, s system.Stat) string {
	if w.seen[stem][s.Process] {
		return "it was in the grant's unit"
	}
	for p := range w.seen[stem] {
		if p.PID == s.Session {
			return "its session began in the grant's unit"
		}
	}

	environ, err := w.readProc(s.PID, "environ")
	if err == nil && s.Name != "sudo" && slices.Contains(strings.Split(string(environ), "\x00"),
		fmt.Sprintf("SUDO_UID=%d", b.Holder)) {
		return "sudo began it for the holder"
	}
	// The PAM module puts this path into every session's environment (socketdir.c). Checking for it catches snap
	// programs, which move to their own cgroup too quickly for our periodic sample to see them.
	if strings.Contains(string(environ), "=/run/pim-ssh/sockets/"+string(stem)+"/") {
		return "it has the environment of the grant's sessions"
	}
	return ""
}

// cgroup returns the cgroup path of a process. systemd may use two hierarchies, cgroup v2 and v1's name=systemd. If
// their paths differ, a path inside a grant's unit is preferred.
func (w *escapeWatcher) cgroup(pid int) string {
	// a process that has exited is in no cgroup
	data, _ := w.readProc(pid, "cgroup")
	group := ""
	for line := range strings.Lines(string(data)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(parts) != 3 || (parts[0] != "0" && parts[1] != "name=systemd") {
			continue
		}
		if group == "" || group == "/" || strings.Contains(parts[2], "/pim-g-") {
			group = parts[2]
		}
	}
	return group
}

func (w *escapeWatcher) command(s system.Stat) string {
	line, _ := w.readProc(s.PID, "cmdline") // on error, fall back to the process name
	words := strings.Split(strings.TrimRight(string(line), "\x00"), "\x00")
	if len(line) == 0 {
		words = []string{s.Name}
	}
	return mask.Secrets(text.CommandLine(words))
}

// readProc reads one of a process's files in /proc.
func (w *escapeWatcher) readProc(pid int, name string) ([]byte, error) {
	return os.ReadFile(filepath.Join(w.proc, strconv.Itoa(pid), name))
}
