package sealing

import (
	"context"
	"crypto"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// Host provides the policy, name and grants of the host that signs the chunks.
type Host interface {
	Snapshot() ledger.Snapshot
	Lookup(broker.Stem) (g ledger.Grant, known bool)
}

// Agent looks up and ends sessions.
type Agent interface {
	SessionOf(*system.Peer) (system.Session, error)
	Sessions() []system.Session
	UnitsWithSessions() map[broker.Stem]system.Cgroup
	EndSession(n uint64, why string)
	HasLostExtension(broker.Stem) bool
}

// Reports queues anchors, which are reports of a recording's newest hash, for the audit log.
type Reports interface {
	// SaveWhatFits saves as many of the reports as there is space for, and returns that number. The caller can retry the
	// rest later.
	SaveWhatFits([]statement.Report) (int, error)
}

// Config holds a Sealer's dependencies.
type Config struct {
	Host     Host
	Identity crypto.Signer
	AgentDir *storage.AgentDir
	Socket   *net.UnixListener // the socket that recorders connect to; nil if it could not be created
	BootID   string
	Clock    clock.Clock
	Log      *slog.Logger
}

// Sealer turns this host's recordings into encrypted, signed chunks, and reports their hashes (anchors) to the audit
// log. It is safe for concurrent use.
type Sealer struct {
	c        Config
	limits   limits
	signer   ssh.Signer
	identity statement.Key
	logged   *clock.Throttle
	agent    Agent   // set by Run before it closes the loaded channel
	reports  Reports // set by Run before it closes the loaded channel

	loaded   chan struct{} // closed once the journal has been read at startup
	wake     clock.Event   // wakes the Sealer's loop when there is new work
	newLogs  clock.Event   // there is a break-glass log to follow
	newReady clock.Event   // there is a chunk to send
	broken   atomic.Pointer[error]
	sessions sessions

	spooled, recordings, streams shares

	sealedCount, gapCount, refusedCount atomic.Uint64 // totals since the agent started

	// mu guards the fields below and every recording (chain). It is held while a chunk is encrypted and written, but
	// never during an fsync. The methods that package agent calls, such as SessionOpened, never lock it.
	mu       sync.Mutex
	journal  journal
	chains   map[statement.RecordingID]*chain
	bySource map[string]*chain
	buffered int            // bytes of events in all chains
	unsynced []*unsentChunk // chunks waiting for a sync, oldest first
	turns    []*chain       // recordings with chunks ready to send, in round-robin order

	// Only the goroutine that calls tick uses the fields below.
	keepUntil   time.Duration // boottime until which finished recordings are kept for reconnecting recorders
	anchorsFrom time.Duration // after an error, no recording hashes are reported until this boottime
	syncFailed  bool

	withLeftovers map[uint64]bool // the sessions in which processes may have outlived a recorder
}

// New makes a Sealer. It reads and writes nothing before Run.
func New(c Config) (*Sealer, error) {
	signer, err := ssh.NewSignerFromKey(c.Identity)
	if err != nil {
		return nil, fmt.Errorf("cannot sign with this host's identity key: %w", err)
	}
	identity, err := storage.PublicKey(c.Identity)
	if err != nil {
		return nil, err
	}
	return &Sealer{c: c, limits: defaultLimits, signer: signer, identity: identity, logged: clock.NewThrottle(c.Clock),
		loaded: make(chan struct{}), wake: clock.NewEvent(), newLogs: clock.NewEvent(), newReady: clock.NewEvent(),
		sessions: sessions{byNumber: map[uint64]*session{}}, journal: journal{dir: c.AgentDir.Path(chunksDir)},
		chains: map[statement.RecordingID]*chain{}, bySource: map[string]*chain{}, withLeftovers: map[uint64]bool{}}, nil
}

// chunksDir is the journal's directory within the state directory. It is kept when the host enrols again.
const chunksDir = "pieces"

// tickPause is the time between two chunks of a recording, and between two syncs.
const tickPause = 2 * time.Second

// Run serves recorders until ctx ends, and then seals the events that they have sent. While idle, it sets no timer.
func (s *Sealer) Run(ctx context.Context, a Agent, reports Reports) {
	s.agent = a
	s.reports = reports
	socket := s.c.Socket
	err := s.load()
	if err != nil { // Disable recording. Without the saved states, we could sign two chunks with the same number.
		s.c.Log.Error("cannot read the queue of recordings; sessions are not recorded until pim-hostd restarts", "error", err)
		s.broken.Store(new(fmt.Errorf("pim-hostd could not read its queue of recordings when it started: %w", err)))
	}

	s.watchRunningSessions()
	close(s.loaded)
	if err != nil {
		if socket != nil {
			_ = socket.Close()
		}
		return
	}

	var tasks sync.WaitGroup
	if socket != nil {
		tasks.Go(func() { s.serve(ctx, socket) })
	}
	tasks.Go(func() { s.repeat(ctx, s.newLogs, s.newLogFollower().poll) })
	s.repeat(ctx, s.wake, s.tick)
	tasks.Wait()
	s.stop()
}

// repeat runs a loop until ctx ends: it waits until wake is set, sleeps for tickPause, and calls step. If step returns
// true, the next round starts without waiting for wake.
func (s *Sealer) repeat(ctx context.Context, wake clock.Event, step func() (more bool)) {
	for clock.Await(ctx, wake) && s.c.Clock.Sleep(ctx, tickPause) {
		if step() {
			wake.Set()
		}
	}
}

// tick does one round of the Sealer's periodic work. It turns buffered events into chunks and syncs them to disk. Only
// then does it queue the chunks and their hashes for sending. It reports whether there is work left for another round.
func (s *Sealer) tick() (more bool) {
	more = s.checkLogins()
	more = s.checkLeftovers() || more

	s.mu.Lock()
	more = s.checkSessions() || more
	for _, c := range s.chains {
		more = s.advance(c) || more
	}
	anchors := s.dueAnchors()
	isIdle := len(s.unsynced) == 0
	s.mu.Unlock()

	if err := s.sync(); err != nil {
		s.logRarely("cannot sync recordings to disk; they are not sent until that succeeds", err)
		return true
	}
	s.saveAnchors(anchors)
	return s.tidy(isIdle) || more
}

// advance stores the events that a recording's recorder has sent as a new chunk. It reports whether the recording must
// be checked again in the next call of tick.
func (s *Sealer) advance(c *chain) (more bool) {
	if c.Over || c.Log != "" || s.endIfUnwanted(c) {
		return false
	}
	if c.hasUnsealed() {
		if c.Header.Number == 0 && s.c.Clock.Boot()-c.since < tickPause/2 {
			return true // delay the first chunk, so that a short command fits into a single chunk
		}
		s.flushStream(c)
	}
	if c.stream == nil && !c.Over {
		s.checkRecorder(c)
	}
	return !c.Over && (c.stream == nil || c.Lost != nil)
}

// sync syncs the journal to disk, and marks the synced chunks as ready to send.
func (s *Sealer) sync() error {
	s.mu.Lock()
	paths := s.journal.takeUnsynced()
	pieces := s.unsynced
	s.mu.Unlock()

	err := syncFiles(paths)
	// After a failed fsync, the next fsync can succeed even though the data was lost. So do not rely on it, and write
	// all recordings' states again, to the checkpoint file.
	if s.syncFailed {
		err = s.checkpoint()
	}
	s.syncFailed = err != nil
	if err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsynced = append([]*unsentChunk(nil), s.unsynced[len(pieces):]...)
	for _, p := range pieces {
		p.chain.ready = append(p.chain.ready, p)
		if len(p.chain.ready) == 1 {
			s.turns = append(s.turns, p.chain)
		}
		s.newReady.Set()
	}
	return nil
}

func (s *Sealer) checkpoint() error {
	s.mu.Lock()
	s.journal.endSegment()
	all := checkpoint{Covers: s.journal.newest}
	for _, c := range s.chains {
		all.States = append(all.States, c.state)
	}
	paths := s.journal.takeUnsynced()
	s.mu.Unlock()

	failed := syncFiles(paths)
	if err := s.journal.writeCheckpoint(all); err != nil {
		s.syncFailed = s.syncFailed || failed != nil
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.journal.covered = all.Covers
	return nil
}

// tidy cleans up after the brokers have received data. It drops the recordings that are completely sent from memory,
// and deletes the journal files that are no longer needed. It returns true if tick must run again, because there is
// work left for which nothing else would set s.wake.
func (s *Sealer) tidy(isIdle bool) (more bool) {
	s.mu.Lock()
	isRemoved := s.c.Host.Snapshot().Removed != nil
	now := s.c.Clock.Boot()
	for _, c := range s.chains {
		switch {
		case c.needsAnchor():
			more = more || !isRemoved
		case !c.Over || c.unshipped > 0 || len(c.Entries) > 0:
		case now < s.keepUntil:
			more = true
		default:
			s.forget(c)
		}
	}
	needed := s.journal.needsCheckpoint(isIdle && !more)
	s.mu.Unlock()

	if needed {
		if err := s.checkpoint(); err != nil {
			s.logRarely("cannot save the state of recordings; keeping their files", err)
		}
	}

	s.mu.Lock()
	done := s.journal.takeDone()
	more = more || s.journal.needsCheckpoint(true)
	s.mu.Unlock()
	for _, path := range done {
		if err := os.Remove(path); err != nil {
			s.logRarely("cannot delete recording chunks that the brokers have stored", err)
		}
	}
	return more
}

// stop seals and syncs what is in memory. Recordings stay open for the next agent.
func (s *Sealer) stop() {
	s.mu.Lock()
	for _, c := range s.chains {
		if c.Log == "" && c.hasUnsealed() {
			_ = s.seal(c, nil) // if this fails, the events stay unacknowledged, so the recorder can resend them
		}
	}
	s.journal.endSegment()
	s.mu.Unlock()
	if err := s.sync(); err != nil {
		s.logRarely("cannot sync recordings to disk", err)
	}
}

func (s *Sealer) logRarely(message string, err error) {
	if !s.logged.Recently(message, clock.LogPause) {
		s.c.Log.Error(message, "error", err)
	}
}

// Stats holds a Sealer's metrics.
type Stats struct {
	Streams      int64   // recorders that are connected
	WaitingBytes int64   // size of the chunks not yet sent
	Used         float64 // usage of the limit that is closest to full, from 0 to 1

	Sealed, Refused, Gaps uint64 // counts since the agent started
}

// Stats returns the current metrics.
func (s *Sealer) Stats() Stats {
	waiting := s.spooled.used()
	return Stats{Streams: s.streams.used(), WaitingBytes: waiting,
		Used:   max(float64(waiting)/float64(s.limits.spool), float64(s.recordings.used())/float64(s.limits.recordings)),
		Sealed: s.sealedCount.Load(), Refused: s.refusedCount.Load(), Gaps: s.gapCount.Load()}
}
