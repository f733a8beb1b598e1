package agent

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/go-json-experiment/json"

	"pim-ssh/broker"
	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage/reserve"
	"pim-ssh/pam/system"
)

// registry holds the sessions that run, and a copy of each in dir (in /run), so that a restarted agent knows to which
// grants each session belongs.
type registry struct {
	dir     string
	space   *reserve.Headroom // may be nil
	writing sync.Mutex        // guards the files in dir; locked before mu

	mu          sync.Mutex // guards the fields below, and is never held over a system call that may wait
	all         map[uint64]system.Session
	lastNumber  uint64                        // the highest session number assigned so far
	connections int                           // the number of sessions that keep a connection to the agent open
	starting    map[uint64]*system.OpenCgroup // cgroups of the started sessions for which finishStart has not run yet
	prepared    map[broker.Stem][]emptyCgroup // empty cgroups for the next sessions, by unit
	ends        map[uint64]string             // sessions queued for the loop to end, with the reasons
}

// emptyCgroup is a cgroup that was made for a later session, with the number of that session.
type emptyCgroup struct {
	n      uint64
	cgroup *system.OpenCgroup
}

// maxPrepared is the maximum number of empty cgroups that a unit keeps ready for new sessions.
const maxPrepared = 4

// loadSessions reads the sessions that an earlier agent saved. It removes files that cannot be read.
func loadSessions(dir string, log *slog.Logger) (*registry, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("sessions: %w", err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("sessions: %w", err)
	}

	r := &registry{dir: dir, all: map[uint64]system.Session{}, starting: map[uint64]*system.OpenCgroup{},
		prepared: map[broker.Stem][]emptyCgroup{}, ends: map[uint64]string{}}
	for _, e := range entries {
		if atomicfile.IsTemporary(e.Name()) {
			continue // an interrupted write of a session that never started
		}
		s, err := readSession(filepath.Join(dir, e.Name()))
		if err != nil {
			log.Error("removed a damaged session file; its session will be ended", "file", e.Name(), "error",
				errors.Join(err, os.Remove(filepath.Join(dir, e.Name()))))
			continue
		}
		r.all[s.N] = s
		r.lastNumber = max(r.lastNumber, s.N)
	}
	return r, nil
}

func readSession(path string) (system.Session, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return system.Session{}, err
	}
	var s system.Session
	if err := statement.DecodeStrict(data, &s); err != nil {
		return system.Session{}, err
	}
	if filepath.Base(path) != s.Name()+".json" {
		return system.Session{}, fmt.Errorf("the file describes a different session, %s", s.Name())
	}
	return s, nil
}

// start gives the session a number and moves its process into a cgroup of its own in the unit. The caller answers the
// question and then calls finishStart at once.
func (r *registry) start(s system.Session, unit system.Cgroup) (system.Session, error) {
	next, err := r.takePrepared(s.Stem, unit)
	if err != nil {
		return s, err
	}
	s.N = next.n
	if err := next.cgroup.Add(s.Process.PID); err != nil {
		next.cgroup.Close()
		return s, err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.starting[s.N] = next.cgroup
	r.all[s.N] = s // register the session only now, because the agent removes the empty cgroups of registered sessions
	if s.Connected {
		r.connections++
	}
	return s, nil
}

// takePrepared returns an empty cgroup of a grant's unit, and makes one if there is none.
func (r *registry) takePrepared(stem broker.Stem, unit system.Cgroup) (emptyCgroup, error) {
	r.mu.Lock()
	ready := r.prepared[stem]
	if len(ready) > 0 {
		r.prepared[stem] = ready[1:]
	}
	r.mu.Unlock()
	if len(ready) > 0 {
		return ready[0], nil
	}
	return r.makeCgroup(unit)
}

func (r *registry) makeCgroup(unit system.Cgroup) (emptyCgroup, error) {
	r.mu.Lock()
	r.lastNumber++
	n := r.lastNumber
	r.mu.Unlock()
	cgroup, err := unit.Child(system.Session{N: n}.Name()).Open()
	return emptyCgroup{n, cgroup}, err
}

// finishStart saves a new session to disk, so that a restarted agent knows it. It skips a session that has already
// ended. start is the start time of the session's process, which tells it from a later process with the same pid. It is
// 0 if the process has exited or will not be looked up.
func (r *registry) finishStart(s system.Session, start uint64) error {
	r.mu.Lock()
	cgroup := r.starting[s.N]
	delete(r.starting, s.N)
	r.mu.Unlock()
	if cgroup == nil {
		return nil // the session was removed meanwhile
	}

	over := cgroup.Empty()
	cgroup.Close()

	r.mu.Lock()
	now, known := r.all[s.N]
	// Save the session despite its empty cgroup in two cases: it has moved to another grant's unit, or its end has not
	// been reported yet.
	over = over && now.Stem == s.Stem && (now.Closed || now.IsPending())
	if known {
		now.Process.Start = start
		r.all[s.N] = now
	}
	r.mu.Unlock()

	if over {
		return nil
	}
	return r.save(s.N)
}

// save writes the present state of a session to disk. It does nothing before finishStart was called.
func (r *registry) save(n uint64) error {
	r.writing.Lock()
	defer r.writing.Unlock()
	r.mu.Lock()
	s, known := r.all[n]
	_, isStarting := r.starting[n]
	r.mu.Unlock()
	if !known || isStarting {
		return nil
	}

	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return r.space.Use(func() error { return atomicfile.WriteNoSync(filepath.Join(r.dir, s.Name()+".json"), data) })
}

// setUnit notes that a session was moved to another grant's unit.
func (r *registry) setUnit(n uint64, stem broker.Stem) error {
	r.mu.Lock()
	if s, known := r.all[n]; known {
		s.Stem = stem
		r.all[n] = s
	}
	r.mu.Unlock()
	return r.save(n)
}

// prepare makes an empty cgroup in a grant's unit for a later session.
func (r *registry) prepare(stem broker.Stem, unit system.Cgroup) error {
	another, err := r.makeCgroup(unit)
	if err != nil {
		return err
	}

	r.mu.Lock()
	enough := len(r.prepared[stem]) >= maxPrepared
	if !enough {
		r.prepared[stem] = append(r.prepared[stem], another)
	}
	r.mu.Unlock()
	if enough {
		another.cgroup.Discard()
	}
	return nil
}

// dropPrepared removes the empty cgroups of a grant that ended or whose unit was made again.
func (r *registry) dropPrepared(stem broker.Stem) {
	r.mu.Lock()
	ready := r.prepared[stem]
	delete(r.prepared, stem)
	r.mu.Unlock()
	for _, one := range ready {
		one.cgroup.Discard()
	}
}

// ofGrant returns the sessions that belong to a grant, sorted by number.
func (r *registry) ofGrant(stem broker.Stem) []system.Session {
	return r.filter(func(s system.Session) bool { return slices.Contains(s.Grants, stem) })
}

// list returns all sessions, sorted by number.
func (r *registry) list() []system.Session {
	return r.filter(func(system.Session) bool { return true })
}

// filter returns the matching sessions, sorted by number.
func (r *registry) filter(fits func(system.Session) bool) []system.Session {
	r.mu.Lock()
	defer r.mu.Unlock()
	var found []system.Session
	for _, n := range slices.Sorted(maps.Keys(r.all)) {
		if fits(r.all[n]) {
			found = append(found, r.all[n])
		}
	}
	return found
}

// remove deletes a session that has no processes left. It returns the session, and true if the caller must report that
// it has ended.
func (r *registry) remove(n uint64) (system.Session, bool) {
	r.writing.Lock()
	defer r.writing.Unlock()
	r.mu.Lock()
	s, known := r.all[n]
	cgroup := r.starting[n]
	delete(r.all, n)
	delete(r.starting, n)
	r.mu.Unlock()

	if cgroup != nil {
		cgroup.Close()
	}
	// if this fails, the next agent removes the file
	_ = os.Remove(filepath.Join(r.dir, system.Session{N: n}.Name()+".json"))
	return s, known && !s.Closed && !s.IsPending()
}

// byName returns the session whose cgroup has this name.
func (r *registry) byName(name string) (system.Session, bool) {
	n, err := strconv.ParseUint(strings.TrimPrefix(name, "s-"), 10, 63)
	if err != nil {
		return system.Session{}, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s, known := r.all[n]
	return s, known && s.Name() == name
}

// skipNumbers makes sure that no new session gets the number of a cgroup that exists.
func (r *registry) skipNumbers(names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range names {
		if n, err := strconv.ParseUint(strings.TrimPrefix(name, "s-"), 10, 63); err == nil {
			r.lastNumber = max(r.lastNumber, n)
		}
	}
}
