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
	"pim-ssh/broker/text"
	"pim-ssh/pam/privileges"
	"pim-ssh/pam/system"
)

// leftProcesses finds processes of a grant that left its unit; only root can move them out. It recognises them by
// traces that root would have to remove deliberately: the process was in the unit when the units were sampled, or the
// leader of its session was, or it has SUDO_UID in its environment. Processes that PID 1, cron or at started for
// somebody have none of these. Their unit or job is reported instead.
type leftProcesses struct {
	ResidueConfig
	Proc string // /proc

	mu   sync.Mutex
	Seen map[broker.Stem]map[system.Process]bool // processes that were in the grant's unit at some sample
}

// samplePause is the time between two samples of the units.
const samplePause = time.Second

// MaxSeen is how many processes are remembered for one grant.
const MaxSeen = 4096

func newLeftProcesses(c ResidueConfig) *leftProcesses {
	return &leftProcesses{ResidueConfig: c, Proc: "/proc", Seen: map[broker.Stem]map[system.Process]bool{}}
}

// Sample remembers the processes that are in a grant's unit now.
func (l *leftProcesses) Sample(stem broker.Stem, cgroup system.Cgroup) {
	pids, err := cgroup.PIDs()
	if err != nil || len(pids) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.Seen[stem] == nil {
		l.Seen[stem] = map[system.Process]bool{}
	}
	if len(l.Seen[stem])+len(pids) > MaxSeen {
		l.dropDead(stem)
	}
	for _, pid := range pids {
		if len(l.Seen[stem]) >= MaxSeen {
			return
		}
		if s, err := l.stat(pid); err == nil {
			l.Seen[stem][s.Process] = true
		}
	}
}

// dropDead removes processes that have exited, to make room. The caller holds mu.
func (l *leftProcesses) dropDead(stem broker.Stem) {
	for p := range l.Seen[stem] {
		if s, err := l.stat(p.PID); err != nil || s.Process != p {
			delete(l.Seen[stem], p)
		}
	}
}

func (l *leftProcesses) forget(stem broker.Stem) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.Seen, stem)
}

func (l *leftProcesses) stat(pid int) (system.Stat, error) {
	data, err := os.ReadFile(filepath.Join(l.Proc, strconv.Itoa(pid), "stat"))
	if err != nil {
		return system.Stat{}, err
	}
	return system.ParseStat(pid, data)
}

// realUID reads a process's real uid.
func (l *leftProcesses) realUID(pid int) (uint32, error) {
	status, err := os.ReadFile(filepath.Join(l.Proc, strconv.Itoa(pid), "status"))
	if err != nil {
		return 0, err
	}
	return system.ParseRealUID(pid, status)
}

// Run samples the units of all sessions once a second, until ctx ends.
func (l *leftProcesses) Run(ctx context.Context) {
	for l.Look != nil {
		for stem, cgroup := range l.Units() {
			l.Sample(stem, cgroup)
		}
		select {
		case <-ctx.Done():
			return
		case <-l.Clock.After(samplePause):
		}
	}
}

// Left lists the processes of a grant that still run outside of every grant's unit.
func (l *leftProcesses) Left(stem broker.Stem, b baseline) []string {
	if b.Boot != l.BootID {
		return nil // no process survives a reboot
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	entries, err := os.ReadDir(l.Proc)
	if err != nil {
		return []string{"unknown: processes: " + privileges.Printable(err.Error())}
	}
	var items []string
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		s, err := l.stat(pid)
		if err != nil || s.Started() < time.Duration(b.Since)-system.Tick {
			continue
		}
		uid, err := l.realUID(pid)
		if err != nil || uid != 0 && !slices.Contains(b.Uids, uid) {
			continue
		}
		group := l.cgroup(pid)
		// checked first: the rest is read from the memory of the process, which may be mapped from a file system that
		// never answers
		if group == "" || l.endsWithGrant(group) {
			continue
		}
		why := l.reason(stem, b, s)
		if why == "" {
			continue
		}
		items = append(items, fmt.Sprintf("planted: process %d: %s, uid %d, in %s, %s", pid,
			privileges.Printable(l.command(s)), uid, privileges.Printable(group), why))
	}
	return items
}

// endsWithGrant reports whether a cgroup is in the unit of a grant whose window is on record, and so ends with that
// grant. The record is checked because root may give another unit such a name.
func (l *leftProcesses) endsWithGrant(group string) bool {
	return slices.ContainsFunc(strings.Split(group, "/"), func(part string) bool {
		stem, err := broker.ParseUnit(part)
		return err == nil && l.IsRecorded(stem)
	})
}

// reason returns what connects a process to a grant; "" when nothing does.
func (l *leftProcesses) reason(stem broker.Stem, b baseline, s system.Stat) string {
	if l.Seen[stem][s.Process] {
		return "it was in the grant's unit"
	}
	for p := range l.Seen[stem] {
		if p.PID == s.Session {
			return "its session began in the grant's unit"
		}
	}
	environ, err := os.ReadFile(filepath.Join(l.Proc, strconv.Itoa(s.PID), "environ"))
	if err == nil && s.Name != "sudo" && slices.Contains(strings.Split(string(environ), "\x00"),
		fmt.Sprintf("SUDO_UID=%d", b.Holder)) {
		return "sudo began it for the holder"
	}
	return ""
}

// cgroup returns the cgroup of a process in the hierarchies that systemd uses for units. If the process is in a
// grant's unit in any of them, that one is returned.
func (l *leftProcesses) cgroup(pid int) string {
	// a process that has exited is in no cgroup
	data, _ := os.ReadFile(filepath.Join(l.Proc, strconv.Itoa(pid), "cgroup"))
	group := ""
	for line := range strings.Lines(string(data)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(parts) != 3 || parts[0] != "0" && parts[1] != "name=systemd" {
			continue
		}
		if group == "" || group == "/" || strings.Contains(parts[2], "/pim-g-") {
			group = parts[2]
		}
	}
	return group
}

func (l *leftProcesses) command(s system.Stat) string {
	line, _ := os.ReadFile(filepath.Join(l.Proc, strconv.Itoa(s.PID), "cmdline")) // without it, the name is used
	words := strings.Split(strings.TrimRight(string(line), "\x00"), "\x00")
	if len(line) == 0 {
		words = []string{s.Name}
	}
	return text.Shorten(text.CommandLine(words), 120)
}
