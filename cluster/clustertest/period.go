package clustertest

import (
	"context"
	"slices"
	"time"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest/network"
)

// archive is the simulated operator's copy of the audit log. A restore from backup starts a new copy.
//
// It holds the expected archive snapshot for each event count at which the log could be archived. These are built in
// one pass over all events, whereas a broker builds each snapshot from the previous one.
type archive struct {
	leaves  [][]byte
	builder *carryover.Builder
	periods []*carryover.Snapshot // the archive snapshots, in order of increasing event count
	filed   uint64                // how many events the operator has so far truthfully and successfully declared archived
}

// add appends events to the archive. At every multiple of statement.ArchiveStep events, it also builds an archive
// snapshot, unless that could split the events of one command.
func (a *archive) add(leaves [][]byte) (err error) {
	if a.builder == nil {
		a.builder, err = carryover.NewBuilder(nil)
	}
	a.leaves = append(a.leaves, leaves...)
	for err == nil && a.builder.Size()+statement.ArchiveStep < uint64(len(a.leaves)) {
		err = a.addBundle()
	}
	return err
}

func (a *archive) addBundle() error {
	for _, leaf := range a.leaves[a.builder.Size():][:statement.ArchiveStep] {
		if err := a.builder.Add(leaf); err != nil {
			return err
		}
	}
	next, err := event.Decode(a.leaves[a.builder.Size()])
	switch next.(type) {
	// A snapshot must not split the events of one command. These kinds of event always come first in a command, so a
	// snapshot can end just before them.
	case *event.StatementRefused, *event.HostReported, *event.RequestFiled, *event.DecisionFiled:
		var c *carryover.Snapshot
		c, err = a.builder.Snapshot()
		a.periods = append(a.periods, c)
	}
	return err
}

// namedBy returns the archive snapshot that matches a signed statement.Archive message. It returns nil if the message
// is false or not from the operator.
func (a *archive) namedBy(proof statement.Proof) *carryover.Snapshot {
	var body statement.Archive
	if statement.DecodeStrict(proof.Payload, &body) != nil || body.Person != operator {
		return nil
	}
	if at := slices.IndexFunc(a.periods, func(c *carryover.Snapshot) bool { return c.IsNamedBy(body) }); at >= 0 {
		return a.periods[at]
	}
	return nil
}

// closing records that the operator truthfully declared some events archived. It holds their archive snapshot, and the
// time at which the operator's message was logged.
type closing struct {
	period *carryover.Snapshot
	at     statement.Time
}

// closingsIn searches events for the messages in which the operator declared events archived, and leaves out the false
// ones.
func (a *archive) closingsIn(leaves [][]byte) (found []closing) {
	for _, leaf := range leaves {
		if !event.MayBeKind(leaf, "RecordArchived") {
			continue
		}
		e, _ := event.Decode(leaf) // Failures reports events that do not decode
		if archived, is := e.(*event.RecordArchived); is && a.namedBy(archived.Proof) != nil {
			found = append(found, closing{a.namedBy(archived.Proof), archived.At})
		}
	}
	return found
}

// closePeriods plays the operator who copies the audit log and declares parts of it archived, until ctx ends.
func (r *Run) closePeriods(ctx context.Context) {
	for step := r.number << 20; ; step++ {
		d := newDice(r.Seed, streamArchive, step)
		if network.Sleep(ctx, d.upTo(4*time.Second)) != nil {
			return
		}
		if l := r.anyBroker(d).process(); l != nil {
			// Ignore the error. A broker that is shutting down simply returns no events.
			leaves, _, _ := l.node.Events(uint64(len(r.archive.leaves)), 1<<20)
			if err := r.archive.add(leaves); err != nil {
				r.cluster.fail("the events of %s cannot be archived: %v", l.broker.Name, err)
				return
			}
		}

		if periods := r.archive.periods; len(periods) > 0 {
			r.closePeriod(ctx, d, periods[max(0, len(periods)-1-d.IntN(4)/3)])
		}
	}
}

// lies are ways to falsify the message that declares events archived. The state machine can detect only the last one,
// in which the signer is not an operator.
var lies = []func(*statement.Archive){
	func(a *statement.Archive) { a.Carryover[0] ^= 1 },
	func(a *statement.Archive) { a.Root[0] ^= 1 },
	func(a *statement.Archive) { a.Until -= 3600 },
	func(a *statement.Archive) { a.Size += statement.ArchiveStep },
	func(a *statement.Archive) { a.Person = "frank" },
}

// closePeriod submits the operator's message which declares that the events covered by a snapshot are archived. To test
// the brokers, the message is sometimes false, or sent before the events are old enough.
func (r *Run) closePeriod(ctx context.Context, d *dice, period *carryover.Snapshot) {
	body := period.Statement((&client{run: r, person: operator}).head(statement.KindArchive))
	isTrue := d.IntN(4) > 0
	if !isTrue {
		lies[d.IntN(len(lies))](&body)
	} else if period.Size() <= r.archive.filed {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, 2*callTimeout)
	defer cancel()
	err := r.submitUntilAnswered(ctx, r.deployment().Sign(body, body.Person))
	r.note("archive %d events, true %t: %v", body.Size, isTrue, err)
	switch {
	case err == nil && isTrue:
		r.archive.filed = body.Size
	case err == nil:
		r.cluster.count(reachedLie)
	}
}
