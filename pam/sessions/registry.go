package sessions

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
	"pim-ssh/pam/system"
)

// Session is one login or sudo run: the processes in the cgroup s-<N> below Stem's unit. It ends with the first of
// Grants to end, and is in Stem's unit because that grant ends first.
type Session struct {
	N      uint64        `json:"n"`
	Stem   broker.Stem   `json:"stem"`
	Grants []broker.Stem `json:"grants"`
	// the sshd or sudo that asked; Start is 0 when the end of its connection shows that it has exited
	Process system.Process    `json:"process"`
	Service string            `json:"service"`
	Account statement.Account `json:"account,omitzero"` // logged in as, or run as; "" while the session is pending
	Opened  statement.Time    `json:"opened"`
	Caller  statement.Account `json:"caller,omitzero"` // of sudo: the account that ran it
	// of sudo: wall time in nanoseconds at which it asked for the session
	Asked int64 `json:"asked,omitzero"`
	// of sudo: its own command line, as /proc has it. Its caller chose it, so it decides nothing.
	Cmdline string `json:"-"`

	// the connection that started it is open and may report more; the session is not removed before it closes
	Connected bool               `json:"-"`
	Closed    bool               `json:"-"` // by PAM; its background processes may still live
	cgroup    *system.OpenCgroup // nil after FinishStart
}

// Name is the name of the session in reports, and of its cgroup.
func (s Session) Name() string { return "s-" + strconv.FormatUint(s.N, 10) }

// IsPending reports that sudo asked in PAM's account phase and has not run a command yet. It may still list commands,
// refuse, or exit, so a pending session is not reported.
func (s Session) IsPending() bool { return s.Account == "" }

// CgroupPath is the path of its cgroup from the unit on.
func (s Session) CgroupPath() string { return s.Stem.Unit() + "/" + s.Name() }

// Registry holds the sessions that run, and a copy of each in dir (in /run), so that a restarted agent knows to which
// grants each session belongs.
type Registry struct {
	dir         string
	writing     sync.Mutex // guards dir; locked before mu
	mu          sync.Mutex
	all         map[uint64]Session
	lastNumber  uint64 // the highest number ever given
	connections int    // how many sessions are Connected

	prepared map[broker.Stem][]emptyCgroup // empty cgroups for the next sessions, by unit
}

// emptyCgroup is a cgroup that was made for a later session, with the number of that session.
type emptyCgroup struct {
	n      uint64
	cgroup *system.OpenCgroup
}

// MaxPrepared is how many empty cgroups one unit has: so many sessions may start before another cgroup has to be
// made.
const MaxPrepared = 4

// Load reads the sessions that an earlier agent recorded. It removes records that cannot be read.
func Load(dir string, log *slog.Logger) (*Registry, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("sessions: %w", err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("sessions: %w", err)
	}
	r := &Registry{dir: dir, all: map[uint64]Session{}, prepared: map[broker.Stem][]emptyCgroup{}}
	for _, e := range entries {
		if atomicfile.IsTemporary(e.Name()) {
			continue // an interrupted write of a session that never started
		}
		s, err := read(filepath.Join(dir, e.Name()))
		if err != nil {
			log.Error("session record refused", "file", e.Name(), "error",
				errors.Join(err, os.Remove(filepath.Join(dir, e.Name()))))
			continue
		}
		r.all[s.N] = s
		r.lastNumber = max(r.lastNumber, s.N)
	}
	return r, nil
}

func read(path string) (Session, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return Session{}, err
	}
	var s Session
	if err := statement.DecodeStrict(data, &s); err != nil {
		return Session{}, err
	}
	if filepath.Base(path) != s.Name()+".json" {
		return Session{}, fmt.Errorf("holds %s", s.Name())
	}
	return s, nil
}

// Start gives the session a number and moves its process into a cgroup of its own in the unit. The caller answers the
// question and then calls FinishStart at once.
func (r *Registry) Start(s Session, unit system.Cgroup) (Session, error) {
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
	s.cgroup = next.cgroup
	r.all[s.N] = s // not earlier: the agent removes empty cgroups of known sessions
	if s.Connected {
		r.connections++
	}
	return s, nil
}

// takePrepared returns an empty cgroup of a grant's unit, and makes one if there is none.
func (r *Registry) takePrepared(stem broker.Stem, unit system.Cgroup) (emptyCgroup, error) {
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

func (r *Registry) makeCgroup(unit system.Cgroup) (emptyCgroup, error) {
	r.mu.Lock()
	r.lastNumber++
	n := r.lastNumber
	r.mu.Unlock()
	cgroup, err := unit.Child(Session{N: n}.Name()).Open()
	return emptyCgroup{n, cgroup}, err
}

// FinishStart writes a started session to disk for the next agent, unless it has ended already. start is when its
// process started; 0 when the process has exited or need not be recognised.
func (r *Registry) FinishStart(s Session, start uint64) error {
	over := s.cgroup.Empty()
	r.mu.Lock()
	now, known := r.all[s.N]
	// otherwise it was moved to another unit meanwhile, or its end is still to be reported
	over = over && now.Stem == s.Stem && (now.Closed || now.IsPending())
	if known {
		now.Process.Start = start
		now.closeCgroup()
		r.all[s.N] = now
	}
	r.mu.Unlock()
	if over {
		return nil
	}
	return r.Save(s.N)
}

func (s *Session) closeCgroup() {
	if s.cgroup != nil {
		s.cgroup.Close()
	}
	s.cgroup = nil
}

// Save writes the present state of a session to disk. It does nothing before FinishStart was called.
func (r *Registry) Save(n uint64) error {
	r.writing.Lock()
	defer r.writing.Unlock()
	r.mu.Lock()
	s, known := r.all[n]
	r.mu.Unlock()
	if !known || s.cgroup != nil {
		return nil
	}
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	return atomicfile.WriteNoSync(filepath.Join(r.dir, s.Name()+".json"), data)
}

// SetUnit notes that a session was moved to another grant's unit.
func (r *Registry) SetUnit(n uint64, stem broker.Stem) error {
	r.mu.Lock()
	if s, known := r.all[n]; known {
		s.Stem = stem
		r.all[n] = s
	}
	r.mu.Unlock()
	return r.Save(n)
}

// MarkRunning notes that a pending session runs a command, and as which account. The caller calls Save afterwards.
func (r *Registry) MarkRunning(n uint64, account statement.Account, at statement.Time) (Session, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, known := r.all[n]
	if !known || !s.IsPending() {
		return Session{N: n}, errors.New("it is not pending")
	}
	s.Account, s.Opened = account, at
	r.all[n] = s
	return s, nil
}

// MarkDisconnected notes that the connection that started a session is closed.
func (r *Registry) MarkDisconnected(n uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s, known := r.all[n]; known && s.Connected {
		s.Connected = false
		r.all[n] = s
		r.connections--
	}
}

// Connections returns how many sessions are Connected.
func (r *Registry) Connections() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.connections
}

// Prepare makes an empty cgroup in a grant's unit for a later session.
func (r *Registry) Prepare(stem broker.Stem, unit system.Cgroup) error {
	another, err := r.makeCgroup(unit)
	if err != nil {
		return err
	}
	r.mu.Lock()
	enough := len(r.prepared[stem]) >= MaxPrepared
	if !enough {
		r.prepared[stem] = append(r.prepared[stem], another)
	}
	r.mu.Unlock()
	if enough {
		another.cgroup.Discard()
	}
	return nil
}

// DropPrepared removes the empty cgroups of a grant that ended or whose unit was made again.
func (r *Registry) DropPrepared(stem broker.Stem) {
	r.mu.Lock()
	ready := r.prepared[stem]
	delete(r.prepared, stem)
	r.mu.Unlock()
	for _, one := range ready {
		one.cgroup.Discard()
	}
}

// OfGrant returns the sessions that belong to a grant, by number.
func (r *Registry) OfGrant(stem broker.Stem) []Session {
	return r.Filter(func(s Session) bool { return slices.Contains(s.Grants, stem) })
}

// OfProcess returns the session that a process started.
func (r *Registry) OfProcess(p system.Process) (Session, bool) {
	found := r.Filter(func(s Session) bool { return s.Process == p })
	if len(found) == 0 {
		return Session{}, false
	}
	return found[len(found)-1], true
}

// Filter returns the sessions that fit, by number.
func (r *Registry) Filter(fits func(Session) bool) []Session {
	r.mu.Lock()
	defer r.mu.Unlock()
	var found []Session
	for _, n := range slices.Sorted(maps.Keys(r.all)) {
		if fits(r.all[n]) {
			found = append(found, r.all[n])
		}
	}
	return found
}

// MarkClosed notes that PAM closed a session, whose processes may still run. It returns true if the end is to be
// reported: the session was not closed before and is not pending.
func (r *Registry) MarkClosed(n uint64) (Session, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, known := r.all[n]
	if !known || s.Closed || s.IsPending() {
		return Session{}, false
	}
	s.Closed = true
	r.all[n] = s
	return s, true
}

// Remove removes a session that has no processes, and returns whether its end is still to be reported.
func (r *Registry) Remove(n uint64) (Session, bool) {
	r.writing.Lock()
	defer r.writing.Unlock()
	r.mu.Lock()
	s, known := r.all[n]
	delete(r.all, n)
	r.mu.Unlock()
	s.closeCgroup()
	// if this fails, the next agent removes the file
	_ = os.Remove(filepath.Join(r.dir, Session{N: n}.Name()+".json"))
	return s, known && !s.Closed && !s.IsPending()
}

// ByName returns the session whose cgroup has this name.
func (r *Registry) ByName(name string) (Session, bool) {
	n, err := strconv.ParseUint(strings.TrimPrefix(name, "s-"), 10, 63)
	if err != nil {
		return Session{}, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s, known := r.all[n]
	return s, known && s.Name() == name
}

// SkipNumbers makes sure that no new session gets the number of a cgroup that exists.
func (r *Registry) SkipNumbers(names []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range names {
		if n, err := strconv.ParseUint(strings.TrimPrefix(name, "s-"), 10, 63); err == nil {
			r.lastNumber = max(r.lastNumber, n)
		}
	}
}
