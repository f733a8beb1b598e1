package clustertest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"pim-ssh/broker/auditlog/carryover"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/clustertest/network"
	"pim-ssh/cluster/storage"
)

// Names of rare situations that chaos runs with an archive are expected to hit. The runs should also hit every
// combination of fault and storage step.
const (
	reachedDrop         = "drop"
	reachedLie          = "false statement recorded"
	reachedFailure      = "failed step"
	reachedPeerSnapshot = "start from a peer's carryover"
	reachedRestore      = "restore from a carryover"
	reachedResume       = "host resumes from the archive"
)

// drop records that a broker deleted its archived events. The field "first" is the index of the oldest event that it
// kept.
type drop struct {
	by     statement.BrokerName
	first  uint64
	latest statement.Time // the highest time that any broker's clock had shown when the events were deleted
}

// resumedHost is a simulated host that was offline for so long that events it had missed were archived, and then
// briefly reconnected. The field "at" is when that connection ended.
type resumedHost struct {
	host *host
	at   statement.Time
}

// watchDrop is called before a process drops events. The function that it returns is called afterwards, and records the
// drop.
func (l *process) watchDrop() func() {
	c := l.broker.cluster
	had := l.node.First()
	return func() {
		first := l.node.First()
		if first == had || l.dead.Load() {
			return
		}

		latest := c.latest()
		for _, b := range c.brokers {
			latest = max(latest, b.now())
		}
		c.count(reachedDrop)
		if l.node.Status().Events < first {
			c.count(reachedPeerSnapshot)
		}

		c.mu.Lock()
		defer c.mu.Unlock()
		c.drops = append(c.drops, drop{l.broker.Name, first, latest})
	}
}

// takeDrops returns the drops since the last call.
func (c *Cluster) takeDrops() (taken []drop) {
	c.mu.Lock()
	defer c.mu.Unlock()
	taken = c.drops
	c.drops = nil
	return taken
}

// waitForTidyDisks waits until every broker has finished compressing old events, deleting archived ones and removing
// outdated files.
func (r *Run) waitForTidyDisks(ctx context.Context) error {
	for _, name := range r.cluster.Members() {
		for err := r.checkDisk(ctx, name); err != nil; err = r.checkDisk(ctx, name) {
			if network.Sleep(ctx, 500*time.Millisecond) != nil {
				return fmt.Errorf("%s, after %s: %w", name, settleTimeout, err)
			}
		}
	}
	return nil
}

// checkDisk checks that a broker's data is not marked as corrupt, and that its events directory has exactly the
// expected files. Those are the newest archive snapshot, and one compressed file for each full bundle of 256 events
// after it.
func (r *Run) checkDisk(ctx context.Context, name statement.BrokerName) error {
	l := r.cluster.brokers[name].process()
	if l == nil {
		return network.ErrRefused
	}
	if _, err := storage.ReadID(l.dir); err != nil {
		return err
	}

	var first, end uint64
	if err := l.node.ReadLinearizable(ctx, func(s *fsm.State) {
		end = s.Index()
		for _, a := range s.Archived() {
			first = max(first, r.archive.namedBy(a.Proof).Size())
		}
	}); err != nil {
		return err
	}

	var has, want []string
	for n := first / statement.ArchiveStep; n < end/statement.ArchiveStep; n++ {
		want = append(want, fmt.Sprintf("%03d.gz", n))
	}
	if first > 0 {
		want = append(want, fmt.Sprint("carryover-", first))
	}

	files, _ := os.ReadDir(filepath.Join(l.dir, storage.EventsDir)) // may not exist yet
	for _, f := range files {
		has = append(has, f.Name())
	}
	if !slices.Equal(has, want) || l.node.First() != first {
		return fmt.Errorf("it holds the events from %d on and the files %v, not %v (%s)", l.node.First(), has, want,
			l.node.WhyNotDropped())
	}
	return nil
}

// readAuditLog returns a broker's archive snapshot and its whole audit log, which is the archived events followed by the
// broker's own.
func (r *Run) readAuditLog(l *process, end uint64) (*carryover.Snapshot, [][]byte, error) {
	from, err := l.node.ArchiveSnapshot()
	if err != nil {
		return nil, nil, err
	}
	if from.Size() > min(end, uint64(len(r.archive.leaves))) {
		return nil, nil, fmt.Errorf("it has dropped %d events of %d, and the archive has %d", from.Size(), end,
			len(r.archive.leaves))
	}
	own, _, err := l.node.Events(from.Size(), int(end-from.Size()))
	return from, slices.Concat(r.archive.leaves[:from.Size()], own), err
}

// checkDrops checks that brokers deleted events only when they were allowed to. The events must be in the archive, and
// be older than the policy's retention period. The operator must also have signed a correct message that declares them
// archived.
func (r *Run) checkDrops(events []event.Event) []string {
	var wrong []string
	leaves := r.final[0].leaves
	if copied := r.archive.leaves; !slices.EqualFunc(copied, leaves[:min(len(copied), len(leaves))], bytes.Equal) {
		wrong = append(wrong, "the archive and the brokers have different events")
	}

	closings := r.archive.closingsIn(leaves)
	for _, d := range r.drops {
		at := slices.IndexFunc(closings, func(c closing) bool { return c.period.Size() == d.first })
		if at < 0 || d.latest < closings[at].at {
			wrong = append(wrong, fmt.Sprintf("%s dropped %d events without a true statement, at %s", d.by, d.first, d.latest))
		} else if last := events[d.first-1].Head().At; closings[at].at < last.Add(r.options.Keep) {
			wrong = append(wrong, fmt.Sprintf("%s dropped an event of %s by a statement of %s: it was too young", d.by, last,
				closings[at].at))
		}
	}

	var due *carryover.Snapshot
	for _, c := range closings {
		if c.period.Size() > due.Size() {
			due = c.period
		}
	}
	for _, e := range r.final {
		if !bytes.Equal(e.from.Bytes(), due.Bytes()) {
			wrong = append(wrong, fmt.Sprintf("%s has an archive snapshot of %d events, want the one of %d", e.name,
				e.from.Size(), due.Size()))
		}
	}
	return wrong
}

// checkResumed checks the hosts that reconnected after some of the events they had missed were archived. Such a host
// must still know of every grant that opened or ended up to its new position in the audit log. It may know of later
// events too.
func (r *Run) checkResumed(events []event.Event) []string {
	var wrong []string
	_, endedLater, _ := grantsOf(events)
	for _, n := range r.resumed {
		name := n.host.machine.Name
		index := *n.host.after
		if index >= uint64(len(events)) {
			wrong = append(wrong, fmt.Sprintf("lost: %s was told of event %d", name, index))
			continue
		}

		opened, ended, _ := grantsOf(events[:index+1])
		at := max(n.at, events[index].Head().At)
		for stem, g := range opened {
			switch open := n.host.mayStart(stem, at); {
			case open && ended[stem]:
				wrong = append(wrong, fmt.Sprintf("%s resumed up to event %d, and missed the end of %s", name, index, g.ID))
			case !open && !endedLater[stem] && slices.Contains(g.Hosts, name) && at >= g.From && at < g.Until:
				wrong = append(wrong, fmt.Sprintf("%s resumed up to event %d, and missed %s", name, index, g.ID))
			}
		}
	}
	return wrong
}
