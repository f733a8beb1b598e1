package server

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"filippo.io/age"
	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker/api"
	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/lib/inflight"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/server/hook"
	"pim-ssh/broker/server/mailbox"
	"pim-ssh/broker/server/ratelimit"
	"pim-ssh/broker/server/recordingstore"
	"pim-ssh/broker/statement"
)

// Cluster is what this package needs of the cluster. Its methods may be called concurrently.
type Cluster interface {
	// Propose timestamps a command and submits it to the cluster. A refusal is a *broker.Error. After an Unavailable
	// error the outcome is unknown, and proposing the same command again is harmless.
	Propose(ctx context.Context, command fsm.Command) (fsm.Outcome, error)
	// ReadLinearizable calls fn with a state that includes every write acknowledged before the call. If that is not
	// possible, it fails with Unavailable. fn must not keep a reference to the state.
	ReadLinearizable(ctx context.Context, fn func(*fsm.State)) error
	// ReadLinearizableForHost is ReadLinearizable in a separate queue for hosts' streams, where it may wait longer.
	ReadLinearizableForHost(ctx context.Context, fn func(*fsm.State)) error
	// ReadUnconfirmed calls fn with the state. A leader skips checking that it still leads, so the state may be stale.
	// Rely on the result only together with a successful commit, which proves the leadership.
	ReadUnconfirmed(ctx context.Context, fn func(*fsm.State)) error
	// Events returns at most limit committed events, starting at index, encoded as in the audit log. It also returns a
	// channel that is closed when more events are committed.
	Events(index uint64, limit int) ([][]byte, <-chan struct{}, error)
	// Sum returns the running checksum of the audit log after the given number of events. The log must have at least
	// that many.
	Sum(events uint64) (statement.Hash, error)
	// First returns the index of the oldest event that this broker has not deleted after archiving. For an earlier
	// index, Events returns carryover.ErrArchived. The exception is the few events that are included in the archive
	// snapshot, which can be read one at a time.
	First() uint64
	// ArchiveSnapshot reads the archive snapshot that replaces the events before First, or returns nil if there is none.
	ArchiveSnapshot() (*carryover.Snapshot, error)
	// ArchiveSnapshotProof returns how many archived events this broker has deleted. It also returns the message in which an
	// operator signed the archive snapshot that replaces them, or nil if no events were deleted.
	ArchiveSnapshotProof() (uint64, *statement.Proof, error)
}

// Peer is what this package additionally needs in a cluster of several brokers.
type Peer interface {
	// Leader returns the leader's entry in the policy, and whether this broker is the leader. If there is no leader, it
	// waits briefly and then fails with Unavailable.
	Leader(ctx context.Context) (leader policy.Broker, own bool, err error)
	// ReadLinearizableAsLeader is like Cluster.ReadLinearizable, but returns fsm.ErrNotLeader on a follower.
	ReadLinearizableAsLeader(ctx context.Context, fn func(*fsm.State)) error
}

// Deadlines and limits for one caller.
const (
	headerTimeout = 5 * time.Second
	readTimeout   = 15 * time.Second
	writeTimeout  = 30 * time.Second
	// idleTimeout lets hosts reuse their connection, since they verify the audit log about every 65 s.
	idleTimeout     = 80 * time.Second
	shutdownTimeout = 5 * time.Second
	// finishTimeout is how long running requests get to finish at shutdown. They are then refused, and clients try
	// another broker.
	finishTimeout  = 500 * time.Millisecond
	maxHeader      = 56 << 10 // in bytes; enough for two signed messages in base64
	maxSubmissions = 128      // signed messages that are verified and decided at once
	maxLarge       = 4        // oversized messages that are handled at once; only a policy may be oversized
	maxReporting   = 32       // host reports that are handled at once; they do not count towards maxSubmissions
)

// Config is what a server needs.
type Config struct {
	Cluster  Cluster
	Peer     Peer       // nil for a single broker
	Peers    *api.Peers // the client for other brokers; nil if Peer is nil
	Member   Member
	CA       ssh.Signer
	Identity statement.Key // the broker's key in TLS
	Seal     age.Identity  // decrypts TOTP secrets; if nil, no codes can be checked
	// FormerSeals are old keys, either of this broker or of a broker that was lost. They are used only to decrypt TOTP
	// secrets, so that those can be re-encrypted to the current keys.
	FormerSeals []age.Identity
	AuditLog    logtree.Source  // reads the files of this broker's published audit log, including the newest checkpoint
	OwnAuditLog logtree.Source  // like AuditLog, but never contacts another broker; defaults to AuditLog
	Published   <-chan struct{} // closed once AuditLog has a checkpoint; if nil, hosts do not wait for one
	Now         func() statement.Time
	Random      io.Reader
	Log         *slog.Logger

	History    *history.History      // if nil, the server creates its own
	Deliveries func() api.Deliveries // the status of notifications; nil if there are none
	Chunks     *recordingstore.Store // nil if this broker stores no recordings
	Mailboxes  *mailbox.Store        // holds invitations for new hosts and users; nil if this broker stores none
}

// Server answers every route of package api.
type Server struct {
	cluster     Cluster
	peer        Peer
	peers       *api.Peers
	member      Member
	ca          ssh.Signer
	identity    statement.Key
	seal        age.Identity // decrypts TOTP secrets
	formerSeals []age.Identity
	hooks       *hook.Caller
	auditLog    logtree.Source
	ownAuditLog logtree.Source
	published   <-chan struct{}
	// After startup, a host's stream waits up to this long for the broker to publish its first audit log checkpoint.
	publishWait     time.Duration
	kept            keptEvents
	now             func() statement.Time
	random          io.Reader
	log             *slog.Logger
	mux             *http.ServeMux
	submissionSlots *addressSlots // one slot for each signed message in progress
	large           *addressSlots // one slot for each large policy in progress
	reporting       *addressSlots // one slot for each host report in progress
	sending         *addressSlots // one slot for each large response in progress
	slotWait        time.Duration // how long takeSlot waits
	malformed       atomic.Uint64
	// lastReadAt is when this broker last accepted a user's signed API read. A read is accepted only if its timestamp
	// is close to this broker's time, so the clock was about right at that moment.
	lastReadAt  atomic.Int64
	streams     streamCounts
	streamTurns streamTurns // paces the sending of frames to hosts
	// stateTurns limits how many goroutines that read hosts' status updates compete for the CPU. It is separate from
	// streamTurns, so that a flood of updates does not delay the heartbeats to hosts.
	stateTurns  streamTurns
	hostStreams hostStreams
	hostStates  hostStates
	waker       hostWaker
	keyPipes    keyPipes
	events      *lru.Cache[uint64, event.Event]
	encoded     encodedPolicies
	knownKeys   ratelimit.Limiter // limits the messages signed by each key of a known user or host
	// Users' messages that end access have a separate rate limit, so that other messages cannot use it up.
	endKeys ratelimit.Limiter
	// Messages signed by unknown keys have their own limiter, so that made-up keys cannot fill up the tables of the
	// other limiters.
	unknownKeys  ratelimit.Limiter
	signedIn     ratelimit.Limiter // limits each SSO user or workload identity, but those without rights share a limit
	signedInEnds ratelimit.Limiter // limits the messages with which SSO users and workload identities end access
	poolNetworks ratelimit.Limiter // enrolments in pools, by IPv6 /64
	// This limits how often a refusal is written to the audit log, for SSO users who are blocked or have no rights.
	refusals     ratelimit.Limiter
	refusalSums  refusalSums
	errorLines   ratelimit.Limiter // see logFailure
	omittedLines atomic.Uint64     // lines that errorLines refused since the last one that it allowed
	providers    providers
	lastSeen     lastSeen
	history      *history.History
	deliveries   func() api.Deliveries
	blocks       blockLog
	chunks       *recordingstore.Cluster
	mailboxes    *mailbox.Store
	batches      *batchGate
	putting      inflight.Counter[statement.HostName] // counts each host's recording uploads in progress
	hostsPerPage int
	frameTimeout time.Duration // how long a reader of a stream may take for one frame
	stopping     chan struct{} // closed when Serve ends, which ends the streams
}

// New makes a server that serves api.Routes.
func New(config Config) *Server {
	s := &Server{
		cluster: config.Cluster, peer: config.Peer, peers: config.Peers, member: config.Member, ca: config.CA,
		identity: config.Identity, hooks: hook.NewCaller(config.Random), auditLog: config.AuditLog, now: config.Now,
		random: config.Random, log: config.Log, mux: http.NewServeMux(), submissionSlots: newAddressSlots(maxSubmissions),
		large: newAddressSlots(maxLarge), reporting: newAddressSlots(maxReporting), hostsPerPage: hostsPerPage,
		slotWait: headerTimeout, frameTimeout: frameTimeout,
		streamTurns: make(streamTurns, streamsAtOnce), stateTurns: make(streamTurns, streamsAtOnce/2),
		batches:  newBatchGate(),
		sending:  newAddressSlots(maxLargeAnswers),
		refusals: ratelimit.Limiter{Burst: refusalBurst, Refill: refusalRefill}, poolNetworks: ratelimit.ForNetworks(),
		errorLines: ratelimit.Limiter{Burst: errorBurst, Refill: errorRefill},
		providers:  providers{wake: make(chan struct{}, 1)},
		keyPipes:   keyPipes{slots: newAddressSlots(maxKeyPipes)},
		seal:       config.Seal, formerSeals: config.FormerSeals, mailboxes: config.Mailboxes,
		stopping: make(chan struct{}), history: config.History, deliveries: config.Deliveries,
	}
	s.events, _ = lru.New[uint64, event.Event](cachedEvents) // fails only if the size is not positive

	s.published = config.Published
	s.publishWait = 2 * time.Second
	s.ownAuditLog = config.OwnAuditLog
	if s.ownAuditLog == nil {
		s.ownAuditLog = s.auditLog
	}
	if s.history == nil {
		s.history = history.New(config.Cluster, func(summary.Event) {})
	}
	if s.deliveries == nil {
		s.deliveries = func() api.Deliveries { return nil }
	}
	s.chunks = s.newChunkStore(config.Chunks)

	bound := s.handlers()
	for _, route := range api.Routes() {
		s.mux.Handle(route.Pattern, checkedRoute{s, route, bound[route.Pattern]})
	}
	s.mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { answerError(w, errNoRoute) })
	return s
}

// handler answers one request. Its result is encoded as JSON, an error as an api.Problem. A handler that has written
// the answer itself returns nil, nil.
type handler func(w http.ResponseWriter, r *http.Request) (any, error)

// handlers maps the patterns of api.Routes to their handlers. A route without one is refused.
func (s *Server) handlers() map[string]handler {
	return map[string]handler{
		"GET /v1/policy":                     s.policy,
		"POST /v1/statements":                s.statements,
		"GET /v1/whoami":                     s.read(whoami),
		"GET /v1/roles":                      s.read(roles),
		"GET /v1/requests":                   s.requests(filteredRequests),
		"GET /v1/requests/{id}":              s.request,
		"GET /v1/grants":                     s.read(filteredGrants),
		"GET /v1/grants/{id}":                s.read(s.grant),
		"GET /v1/login/{hash}/{host}":        s.login,
		"GET /v1/inbox":                      s.requests(inbox),
		"GET /v1/reviews":                    s.read(reviews),
		"GET /v1/entries":                    s.breakglassSessions,
		"GET /v1/blocked-keys":               s.read(blockedKeys),
		"GET /v1/blocked-subjects":           s.read(blockedSubjects),
		"GET /v1/subjects/{person}":          s.subjectsOf,
		"GET /v1/activity/{id}":              s.activity,
		"GET /v1/unready/{id}":               s.unready,
		"GET /v1/renewals":                   s.read(renewals),
		"GET /v1/proposals":                  s.read(s.proposals),
		"GET /v1/host-search":                s.read(s.searchHosts),
		"GET /v1/hosts":                      s.read(s.hosts),
		"GET /v1/standing":                   s.hostReports,
		"PUT /v1/mailboxes/{id}":             s.withMailboxes(s.putLetter),
		"GET /v1/mailboxes/{id}":             s.withMailboxes(s.readMailbox),
		"POST /v1/mailboxes/{id}/reply":      s.withMailboxes(s.reply),
		"GET /v1/asks/{code}":                s.read(s.sudoRequestByCode),
		"GET /v1/watch":                      s.watch,
		"POST /v1/host-watch":                inRounds(s.hostWatch),
		"GET /v1/host-states":                s.hostStatesAnswer,
		"GET /v1/peer/host-states":           s.peerHostStates,
		"POST /v1/identity-use":              s.identityUse,
		"POST /v1/key-pipe/{issuer}":         s.keyPipe,
		"GET /v1/checkpoint":                 inRounds(s.auditLogFile),
		"GET /v1/tile/{path...}":             inRounds(s.auditLogFile),
		"GET /v1/archived":                   s.archived,
		"GET /v1/carryover":                  s.archiveSnapshot,
		"GET /v1/peer/carryover":             s.peerArchiveSnapshot,
		"GET /v1/peer/tile/{path...}":        s.peerTile,
		"GET /v1/peer/history":               s.peerHistory,
		"GET /v1/cluster":                    s.clusterStatus,
		"GET /v1/setup":                      s.setup,
		"GET /healthz":                       s.health,
		"GET /v1/alerts":                     s.alerts,
		"GET /v1/eligibility/{role}":         s.eligibility,
		"GET /v1/events-for":                 s.eventsFor,
		"GET /v1/earlier/{id}":               s.earlier,
		"GET /v1/past-requests":              s.pastRequests,
		"GET /v1/revocations/{id}":           s.revocation,
		"GET /v1/early-ends":                 s.read(s.earlyEnds),
		"GET /v1/deliveries":                 s.leadersDeliveries,
		"GET /v1/peer/deliveries":            s.peerDeliveries,
		"GET /v1/peer/index":                 s.peerIndex,
		"GET /v1/peer/events":                s.peerEvents,
		"GET /v1/peer/sum":                   s.peerSum,
		"GET /v1/peer/seed/{person}":         s.peerSeed,
		"GET /v1/peer/keys/{issuer}":         s.peerProviderKeys,
		"GET /v1/peer/status":                s.peerStatus,
		"POST /v1/pieces":                    s.withChunkStore(s.putChunk),
		"GET /v1/recordings":                 s.withChunkStore(s.recordings),
		"GET /v1/pieces/{recording...}":      s.withChunkStore(s.chunksOf),
		"POST /v1/peer/pieces":               s.withChunkStore(s.peerPutChunk),
		"GET /v1/peer/recordings":            s.withChunkStore(s.peerRecordings),
		"GET /v1/peer/pieces/{recording...}": s.withChunkStore(s.peerChunks),
		"GET /v1/peer/journals":              s.withChunkStore(s.peerJournals),
		"GET /v1/peer/journals/{name}":       s.withChunkStore(s.peerJournal),
	}
}

// readState runs the callback with a linearizable view of the state. It returns the read's error, or else the
// callback's.
func (s *Server) readState(ctx context.Context, ask func(*fsm.State) error) error {
	var refused error
	err := s.cluster.ReadLinearizable(ctx, func(state *fsm.State) { refused = ask(state) })
	return cmp.Or(err, refused)
}

// Malformed returns how many HTTP requests lacked a validly signed message in their body or headers. Such requests never
// reach the audit log.
func (s *Server) Malformed() uint64 { return s.malformed.Load() }

// ConnectedHosts returns how many hosts this broker served during the last three heartbeat intervals.
func (s *Server) ConnectedHosts() int { return s.lastSeen.since(s.now().Add(-3 * watch.BeatEvery)) }

// ServeHTTP refuses paths that are not in canonical form, and routes all others.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	asked, _, _ := strings.Cut(r.RequestURI, "?")
	// The only escape allowed in a path is %25. It is needed because an SSO user's name can contain a percent sign.
	shortest := strings.ReplaceAll(r.URL.Path, "%", "%25")
	if asked != shortest || !strings.HasPrefix(asked, "/") || path.Clean(asked) != asked {
		answerError(w, errNoRoute)
		return
	}
	s.mux.ServeHTTP(w, r)
}

// Serve answers on a listener of TLS connections until ctx ends, then waits for open requests.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	var unused unusedConnections
	requests, abandon := context.WithCancel(context.WithoutCancel(ctx))
	defer abandon()
	server := &http.Server{
		Handler: s, BaseContext: func(net.Listener) context.Context {
			return requests
		}, ReadHeaderTimeout: headerTimeout, ReadTimeout: readTimeout, WriteTimeout: writeTimeout,
		IdleTimeout: idleTimeout,
		ConnContext: withConnection, ConnState: func(conn net.Conn, is http.ConnState) {
			unused.track(conn, is)
			if c := connectionOf(conn); c != nil {
				c.markUsed()
			}
		},
		MaxHeaderBytes: maxHeader, ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
	}

	ended := make(chan error, 1)
	go func() { ended <- server.Serve(listener) }()
	select {
	case err := <-ended:
		close(s.stopping)
		return err
	case <-ctx.Done():
	}

	close(s.stopping)
	unused.close()
	// Cancel unfinished requests, because they may be waiting for a leader that never appears.
	defer time.AfterFunc(finishTimeout, abandon).Stop()
	wait, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if err := server.Shutdown(wait); err != nil {
		s.log.Warn("requests did not finish in time; closing their connections", "error", err)
		return server.Close()
	}
	return nil
}

// health reports whether this broker can answer.
func (s *Server) health(_ http.ResponseWriter, r *http.Request) (any, error) {
	err := s.cluster.ReadLinearizable(r.Context(), func(*fsm.State) {})
	return api.Health{Ready: err == nil}, nil
}
