package agent

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage/reserve"
	"pim-ssh/pam/system"
)

// registry tracks the running sessions. It also saves each session to a file in /run, so that a restarted agent knows
// which grants the session belongs to.
type registry struct {
	dir     string
	space   *reserve.Headroom // may be nil
	writing sync.Mutex        // guards the files in dir; locked before mu

	mu          sync.Mutex // guards the fields below; never held during a system call that may block
	all         map[uint64]system.Session
	lastNumber  uint64 // the highest session number assigned so far
	connections int    // the number of sessions that keep a connection to the agent open
	// The open cgroup of each session, by session number, between the calls of start and finishStart.
	starting map[uint64]*system.OpenCgroup
	prepared map[broker.Stem][]emptyCgroup // empty cgroups for the next sessions, by unit
	ends     map[uint64]string             // sessions queued for the loop to end, with the reasons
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
			continue // a temporary file, left by an agent that died while saving a session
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

// start registers a new session. It assigns a session number, and moves the session's process into its own cgroup
// inside the grant's unit. The caller must answer the PAM module, and then promptly call finishStart.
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
	// Register the session only after its process is in the cgroup. The agent's loop treats a registered session with
	// an empty cgroup as ended, and removes the cgroup.
	r.all[s.N] = s
	if s.Connected {
		r.connections++
	}
	return s, nil
}

// takePrepared returns an empty cgroup for a new session inside a grant's unit. It uses a cgroup that was created in
// advance if there is one, and otherwise creates it now.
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

// finishStart saves a new session to disk for a restarted agent, unless the session has already ended.
//
// The "start" argument is the start time of the session's process, which distinguishes that process from a later one
// with the same pid. Pass 0 if the process has exited, or if nothing will look the session up by its process.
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
	// An empty cgroup normally means that the session is over and need not be saved. There are two exceptions: the
	// session has moved to another grant's unit, or its end has yet to be reported.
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

// save writes the current state of session n to disk. It skips a session that is still starting, because finishStart
// saves that.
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

// update changes session n, and saves it.
func (r *registry) update(n uint64, change func(*system.Session)) error {
	r.mu.Lock()
	if s, known := r.all[n]; known {
		change(&s)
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
	for _, n := range lists.SortedKeys(r.all) {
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

// skipNumbers advances the session counter past the numbers in the given cgroup names, such as "s-12". So no new
// session reuses an existing cgroup.
func (r *registry) skipNumbers(names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range names {
		if n, err := strconv.ParseUint(strings.TrimPrefix(name, "s-"), 10, 63); err == nil {
			r.lastNumber = max(r.lastNumber, n)
		}
	}
}
