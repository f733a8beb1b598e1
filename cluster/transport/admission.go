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
	"pim-ssh/broker/fsm"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/storage"
)

// logEvery is how often the same message about one broker is logged.
const logEvery = time.Minute

// Why this broker refuses another one that holds a broker's key. Only the first 255 bytes reach the other broker.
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

// Admission decides which brokers this one speaks raft with: those whose key TLS has checked, on the disk that they
// must have.
type Admission struct {
	name       statement.BrokerName
	Disk       statement.Disk // this one's
	id         raft.ServerID
	founding   storage.Founding
	knownDisks storage.KnownDisks // of brokers that were bootstrapped
	readState  func(func(*fsm.State)) error
	log        *slog.Logger
	Raft       atomic.Pointer[raft.Raft]       // nil until it runs
	Added      atomic.Pointer[statement.Proof] // by which an operator added this broker, if it joined and knows
	Chain      func() policy.Chain             // as far as this broker knows

	mu         sync.Mutex                       // guards lastLogged and heard
	lastLogged map[string]time.Time             // by kind of message and broker
	heard      map[statement.BrokerName]Refusal // refusals by other brokers
}

// NewAdmission is for the broker with this id on this disk. readState lets it look at the state that the broker has.
func NewAdmission(id raft.ServerID, disk statement.Disk, founding storage.Founding, known storage.KnownDisks,
	readState func(func(*fsm.State)) error, log *slog.Logger) *Admission {
	return &Admission{name: SeatOf(id).Name, Disk: disk, id: id, founding: founding, knownDisks: known,
		readState: readState, log: log,
		lastLogged: map[string]time.Time{}, heard: map[statement.BrokerName]Refusal{}}
}

// Refusal is why another broker refused this one.
type Refusal struct {
	At  time.Time
	Why string // printable

	beforeAdded bool // this broker had not been added yet, so the refusal is out of date once it has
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

// Seats are raft's members, once it runs.
func (d *Admission) Seats() []Seat { return SeatsOf(d.Raft.Load()) }

// errNoVote is why a broker that joined does not vote before it knows that it was added: nobody here knows what its
// earlier disk stored and voted for.
var errNoVote = errors.New("this broker does not vote until it has been added to the cluster")

// mayVote reports whether this broker may vote. Others may still count a broker as a voter after its disk was replaced
// by an empty one. Its vote could then elect a leader that lacks what the lost disk had acknowledged.
func (d *Admission) mayVote() bool {
	return !d.joined() || slices.ContainsFunc(d.Seats(), func(s Seat) bool { return s.ID() == d.id })
}

func (d *Admission) joined() bool { return SeatOf(d.id).Disk != "" }

// check compares what a broker sent with the name that TLS has proved. A broker that was bootstrapped must have the
// disk that it had at the first contact; one that joined must have the disk that an operator named.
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

// checkFounding refuses a broker of another cluster. A broker that joined knows the deployment but not how the cluster
// was founded. So it and the others compare the deployment, and it compares their founding with the policies and the
// restore that it knows.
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

// mayHaveFounded reports whether another broker belongs to the founders of the cluster that this one has joined: of its
// newest epoch; of a later one that an operator began, while this broker is still copying the events before it; or,
// while no epoch is known here, of a founding chain that begins as the known policies do.
func (d *Admission) mayHaveFounded(g Hello) bool {
	chain := d.founding.Chain
	var epoch fsm.Epoch
	var events uint64
	_ = d.readState(func(state *fsm.State) { // a failed node uses what it joined with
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
	if _, err = broker.CheckRestore(chain, *g.Restore); err != nil { // its operator may have left
		_, err = broker.CheckNewRestore(chain.Until(restore.Policy.Revision), *g.Restore)
	}
	return err == nil
}

// checkMembership refuses a broker that the log excludes. Raft's members are accepted until raft has removed them,
// because a majority may need them for that. A founder that is no member was removed for good. A broker that joined and
// is no member may have been added while this one was away: it shows the operator's statement.
func (d *Admission) checkMembership(seat Seat, g Hello) (why error) {
	seats := d.Seats()
	if slices.ContainsFunc(seats, func(s Seat) bool { return s.ID() == g.ID }) {
		return nil
	}
	added := d.showsAddition(seat, g)
	_ = d.readState(func(state *fsm.State) { // a failed node has no state: keys and disks decide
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

// showsAddition reports whether a broker shows a statement that adds it, signed by an operator of this or an earlier
// policy.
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

// notAddedError names the commands with which an operator adds a broker that joined.
func (d *Admission) notAddedError(seat Seat, membership fsm.Membership) error {
	first := ""
	if membership == fsm.OtherDisk || slices.ContainsFunc(d.Seats(), func(s Seat) bool { return s.Name == seat.Name }) {
		first = fmt.Sprintf("pim-ssh cluster remove %s, then ", seat.Name)
	}
	return fmt.Errorf("%s is not a member with this disk; an operator must run %spim-ssh cluster add %s --disk %s", seat.Name,
		first, seat.Name, seat.Disk)
}

// rememberDisk stores the disk of a bootstrapped broker at the first contact, and refuses any other disk from then on.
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

// HasMet reports whether the disk of a broker is known.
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

// AcceptHandshake exchanges hellos with a broker that dialled, and returns its id. A broker that is refused gets the
// reason: denied, if its key is the problem, or what is wrong with its hello.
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
		delete(d.heard, name)
		return
	}
	d.heard[name] = Refusal{time.Now(), refused.Error(), beforeAdded}
}

// MayLog reports whether a message about a broker may be logged again.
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
	lately := maps.Clone(d.heard)
	maps.DeleteFunc(lately, func(_ statement.BrokerName, r Refusal) bool {
		return time.Since(r.At) > logEvery || (r.beforeAdded && isAdded)
	})
	return lately
}

// otherFoundingError is the refusal of a broker of another founding.
func otherFoundingError(f storage.Founding) error {
	if f.Restore == nil {
		return errOtherFounding
	}
	return fmt.Errorf("%w, and this broker is in epoch %d; on the other broker, run pim-brokerd quarantine, then "+
		"pim-brokerd restore FILE", errOldEpoch, f.Epoch)
}
