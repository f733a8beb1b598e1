package transport

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

// logEvery is how often the same message about one broker is logged.
const logEvery = time.Minute

// Reasons to refuse a broker even though its key is valid. Only the first 255 bytes of a reason are sent to that
// broker.
var (
	errOtherName     = errors.New("its name or disk ID does not match its identity key")
	errCopied        = errors.New("its data directory is a copy of this broker's")
	errOtherFounding = errors.New("it was bootstrapped from a different signed policy file, or only one of the two " +
		"brokers was restored; on the broker with the old data, run pim-brokerd quarantine, then pim-brokerd restore FILE")
	errOldEpoch  = errors.New("its data is from before a restore, or from a different restore")
	errOtherDisk = errors.New("it came back with a different disk, without its earlier log and votes")
)

// howToRejoin is what to type on a broker that is to come back with an empty disk.
const howToRejoin = "run pim-brokerd quarantine, then pim-brokerd join CHAINFILE"

// Admission decides which brokers may exchange raft messages with this one. TLS has already verified their keys, so it
// checks their cluster, membership and disk ID.
type Admission struct {
	name       statement.BrokerName
	Disk       statement.Disk // this broker's disk ID
	id         raft.ServerID
	founding   storage.Founding
	knownDisks storage.KnownDisks // the founding brokers' disk IDs
	readState  func(func(*fsm.State)) error
	log        *slog.Logger
	Raft       atomic.Pointer[raft.Raft]       // nil until raft has started
	Added      atomic.Pointer[statement.Proof] // the operator's message that added this broker, once known
	Chain      func() policy.Chain             // returns the policy revisions that this broker knows

	mu         sync.Mutex                       // guards lastLogged and heard
	lastLogged map[string]time.Time             // by kind of message and broker
	refusals   map[statement.BrokerName]Refusal // refusals by other brokers
}

// NewAdmission returns the Admission for the broker with the given raft ID and disk ID. readState gives it access to
// the broker's state.
func NewAdmission(id raft.ServerID, disk statement.Disk, founding storage.Founding, known storage.KnownDisks,
	readState func(func(*fsm.State)) error, log *slog.Logger) *Admission {
	return &Admission{name: SeatOf(id).Name, Disk: disk, id: id, founding: founding, knownDisks: known,
		readState: readState, log: log,
		lastLogged: map[string]time.Time{}, refusals: map[statement.BrokerName]Refusal{}}
}

// Refusal is why another broker refused this one.
type Refusal struct {
	At  time.Time
	Why string // contains only printable characters

	// beforeAdded is true if this broker had not been added to the cluster yet when it was refused. Such a refusal is
	// no longer reported once the broker has been added.
	beforeAdded bool
}

// hello returns what this broker sends first.
func (d *Admission) hello() Hello {
	g := Hello{Origin: d.founding.Origin, Disk: d.Disk, ID: d.id, Restore: d.founding.Restore}
	if d.joined() {
		g.Origin = d.founding.Chain.Deployment()
		g.Added = d.Added.Load()
	}
	return g
}

// Seats returns the members in raft's configuration, or nil before raft has started.
func (d *Admission) Seats() []Seat { return SeatsOf(d.Raft.Load()) }

// errNoVote is how a joining broker answers vote requests until it appears in raft's configuration. It may be replacing
// a lost disk, and cannot know which entries and votes that disk held.
var errNoVote = errors.New("this broker does not vote until it has been added to the cluster")

// mayVote reports whether this broker may vote. A broker that joined with an empty disk must first appear in raft's
// configuration under its new ID. Until then, others may mistake it for the voter that had the old disk, and its vote
// could elect a leader that lacks acknowledged entries.
func (d *Admission) mayVote() bool {
	return !d.joined() || slices.ContainsFunc(d.Seats(), func(s Seat) bool { return s.ID() == d.id })
}

func (d *Admission) joined() bool { return SeatOf(d.id).Disk != "" }

// check validates another broker's handshake message. TLS has already verified that broker's name.
//
// One of the cluster's original brokers must present the same disk ID as on its first connection. A broker that joined
// later must present the disk ID with which an operator added it.
func (d *Admission) check(name statement.BrokerName, g Hello) error {
	seat := SeatOf(g.ID)
	switch {
	case seat.Name != name || (seat.Disk != "" && seat.Disk != g.Disk):
		return errOtherName
	case g.Disk == d.Disk:
		return errCopied
	}

	if err := d.checkFounding(seat, g); err != nil {
		return err
	}
	if err := d.checkMembership(seat, g); err != nil || seat.Disk != "" {
		return err
	}
	return d.rememberDisk(name, g.Disk)
}

// checkFounding refuses a broker that belongs to another cluster.
//
// The cluster's original brokers send the cluster's ID in g.Origin, and simply compare it with their own. A broker that
// joined later does not know that ID, so it sends the deployment ID instead. When such a broker receives a cluster ID,
// it can only check with mayHaveFounded that the ID is plausible.
func (d *Admission) checkFounding(seat Seat, g Hello) error {
	same := g.Origin == d.founding.Origin
	switch {
	case seat.Disk != "":
		same = g.Origin == d.founding.Chain.Deployment()
	case d.joined():
		same = d.mayHaveFounded(g)
	}
	if !same {
		return otherFoundingError(d.founding)
	}
	return nil
}

// mayHaveFounded reports whether the sender's cluster ID, g.Origin, could be the ID of the cluster that this broker
// joined.
//
// A restored cluster's ID is the hash of the restore message. We accept the newest restore in our log, or a later one
// that an operator signed and that our log has not reached yet. Any other cluster's ID is the hash of its initial
// policy revisions. So if we know of no restore, we also accept the hash of any prefix of our revisions.
func (d *Admission) mayHaveFounded(g Hello) bool {
	chain := d.founding.Chain
	var epoch fsm.Epoch
	var events uint64
	// The read fails only if the node has stopped on a fatal error. We then use the policy revisions that this broker
	// was given when it joined.
	_ = d.readState(func(state *fsm.State) {
		epoch = state.Epoch()
		events = state.Index()
		if state.Chain().Ref().Revision > chain.Ref().Revision {
			chain = state.Chain()
		}
	})

	if epoch.Number > 0 && g.Origin == epoch.Proof.Hash() {
		return true
	}
	if g.Restore == nil {
		return epoch.Number == 0 && storage.MayBeOrigin(chain, g.Origin)
	}

	restore, _, err := statement.OpenAs[statement.Restore](*g.Restore)
	isStillToCome := epoch.Number == 0 || (restore.Epoch > epoch.Number && restore.Size >= events)
	if err != nil || !isStillToCome {
		return false
	}
	// The signer may have stopped being an operator since the restore. So if the check fails, repeat it with the policy
	// revision under which the restore was signed.
	if _, err = broker.CheckRestore(chain, *g.Restore); err != nil {
		_, err = broker.CheckNewRestore(chain.Until(restore.Policy.Revision), *g.Restore)
	}
	return err == nil
}

// checkMembership refuses a broker that is not a member of the cluster. Any broker in raft's configuration is accepted,
// even while it is being removed, because its vote may be needed to commit the removal.
//
// If one of the cluster's original brokers is missing from raft's configuration, it was removed permanently. Any other
// missing broker may have been added while we were offline. It can prove that by sending the operator's signed message
// in its handshake.
func (d *Admission) checkMembership(seat Seat, g Hello) (why error) {
	seats := d.Seats()
	if slices.ContainsFunc(seats, func(s Seat) bool { return s.ID() == g.ID }) {
		return nil
	}

	added := d.showsAddition(seat, g)
	// If the node has stopped on a fatal error, the read fails and this check is skipped. Keys and disk IDs are still
	// checked.
	_ = d.readState(func(state *fsm.State) {
		switch membership := state.Membership(seat.Name, seat.Disk); {
		case membership == fsm.Removed:
			why = removedError(state.RemovedDisk(seat.Name, seat.Disk))
		case seat.Disk == "" && len(seats) > 0:
			why = fmt.Errorf("%s is no longer a member; on that broker, %s", seat.Name, howToRejoin)
		case seat.Disk == "", membership == fsm.Voter, membership == fsm.Watching, added:
		default:
			why = d.notAddedError(seat, membership)
		}
	})
	return why
}

// showsAddition reports whether the other broker's handshake includes a valid message that adds that broker to the
// cluster. The signer must be an operator in the current policy revision or an earlier one.
func (d *Admission) showsAddition(seat Seat, g Hello) bool {
	if g.Added == nil {
		return false
	}
	chain := d.Chain()
	for doc := range chain.Versions(1, policy.TopicAdmins, policy.TopicBrokers) {
		addition, err := fsm.CheckBrokerAdded(chain.Until(doc.Revision), *g.Added)
		if err == nil {
			return addition.Broker == seat.Name && addition.Disk == seat.Disk
		}
	}
	return false
}

func removedError(r fsm.RemovedDisk, _ bool) error {
	by := r.By
	if by == "" {
		by = "a policy change"
	}
	return fmt.Errorf("%s was removed by %s at %s and cannot rejoin with this disk; on that broker, %s", r.Name, by, r.At,
		howToRejoin)
}

// notAddedError returns the error for a broker that has run `pim-brokerd join`, but is not a member yet. The error says
// which commands an operator must run to add it.
func (d *Admission) notAddedError(seat Seat, membership fsm.Membership) error {
	first := ""
	if membership == fsm.OtherDisk || slices.ContainsFunc(d.Seats(), func(s Seat) bool { return s.Name == seat.Name }) {
		first = fmt.Sprintf("pim-ssh cluster remove %s, then ", seat.Name)
	}
	return fmt.Errorf("%s is not a member with this disk; an operator must run %spim-ssh cluster add %s --disk %s", seat.Name,
		first, seat.Name, seat.Disk)
}

// rememberDisk checks the disk ID of one of the cluster's original brokers. It saves the ID on that broker's first
// connection, and refuses any other ID from then on.
func (d *Admission) rememberDisk(name statement.BrokerName, disk statement.Disk) error {
	before, err := d.knownDisks.Find(name)
	switch {
	case err != nil:
		return err
	case before == "":
		return d.knownDisks.Add(name, disk)
	case before != disk:
		return fmt.Errorf("%w; put the old disk back, or on that broker, %s; an operator must run pim-ssh cluster remove %s",
			errOtherDisk, howToRejoin, name)
	}
	return nil
}

// HasMet reports whether this broker has saved the named broker's disk ID in an earlier handshake.
func (d *Admission) HasMet(name statement.BrokerName) bool {
	disk, err := d.knownDisks.Find(name)
	return err == nil && disk != ""
}

// dialHandshake exchanges hellos with the broker that was dialled. It closes the connection on an error.
func (d *Admission) dialHandshake(name statement.BrokerName, conn net.Conn) error {
	err := conn.SetDeadline(time.Now().Add(handshakeTimeout))
	if err == nil {
		err = d.hello().Write(conn)
	}

	var theirs Hello
	if err == nil {
		theirs, err = ReadHello(conn)
	}
	d.recordRefusal(name, err)
	if err == nil {
		err = d.check(name, theirs)
		d.logRefused(name, err)
	}

	if err == nil {
		err = conn.SetDeadline(time.Time{})
	}
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	return nil
}

// AcceptHandshake performs the handshake on an incoming connection, and returns the other broker's raft ID. If the
// caller has already rejected that broker's key, it passes the error as "denied". A broker that is refused, for any
// reason, is told why.
func (d *Admission) AcceptHandshake(name statement.BrokerName, denied error, conn net.Conn) (raft.ServerID, error) {
	if err := conn.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return "", err
	}
	theirs, err := ReadHello(conn)
	if err != nil {
		return "", err
	}

	if denied == nil {
		denied = d.check(name, theirs)
	}
	if err := denied; err != nil {
		d.logRefused(name, err)
		return "", errors.Join(err, writeRefusal(conn, err))
	}
	return theirs.ID, errors.Join(d.hello().Write(conn), conn.SetDeadline(time.Time{}))
}

// logRefused logs, at most once a minute, why this broker refuses another one.
func (d *Admission) logRefused(name statement.BrokerName, why error) {
	if why != nil && d.MayLog("here", name) {
		d.log.Error("refused a connection from a broker", "broker", name, "why", why)
	}
}

// recordRefusal keeps another broker's refusal until that broker accepts this one, and logs it at most once a minute.
func (d *Admission) recordRefusal(name statement.BrokerName, err error) {
	var refused refusedError
	if is := errors.As(err, &refused); is && d.MayLog("there", name) {
		d.log.Error("another broker refused a connection from this one", "broker", name, "why", refused)
	} else if !is && err != nil {
		return
	}

	beforeAdded := !d.mayVote()
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil {
		delete(d.refusals, name)
		return
	}
	d.refusals[name] = Refusal{time.Now(), refused.Error(), beforeAdded}
}

// MayLog rate-limits log messages. It returns true at most once per logEvery for each combination of a topic ("where")
// and a broker.
func (d *Admission) MayLog(where string, name statement.BrokerName) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	what := where + " " + string(name)
	if time.Since(d.lastLogged[what]) < logEvery {
		return false
	}
	d.lastLogged[what] = time.Now()
	return true
}

// Refusals returns which brokers refused this one lately, and why.
func (d *Admission) Refusals() map[statement.BrokerName]Refusal {
	isAdded := d.mayVote()
	d.mu.Lock()
	defer d.mu.Unlock()
	lately := maps.Clone(d.refusals)
	maps.DeleteFunc(lately, func(_ statement.BrokerName, r Refusal) bool {
		return time.Since(r.At) > logEvery || (r.beforeAdded && isAdded)
	})
	return lately
}

// otherFoundingError returns the error for a broker that was bootstrapped or restored differently from this one.
func otherFoundingError(f storage.Founding) error {
	if f.Restore == nil {
		return errOtherFounding
	}
	return fmt.Errorf("%w, and this broker is in epoch %d; on the other broker, run pim-brokerd quarantine, then "+
		"pim-brokerd restore FILE", errOldEpoch, f.Epoch)
}
