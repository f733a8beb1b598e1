package clustertest

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing/fstest"
	"time"

	"github.com/anishathalye/porcupine"
	"golang.org/x/crypto/ssh"

	"pim-ssh/broker"
	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditlog/verifylog"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// checkTimeout limits the search for a linearization of a history. A timeout fails the check.
const checkTimeout = 5 * time.Minute

// Failures checks the run and returns a description of each guarantee that it violated.
func (r *Run) Failures() []string {
	wrong := slices.Clone(r.cluster.failures)
	if r.failure != "" {
		wrong = append(wrong, r.failure)
	}

	// Keep the grants from before a restore too, because a host continues to accept them until it learns of the restore.
	known := map[broker.Stem]broker.Grant{}
	for _, c := range r.epochs {
		r.epoch = c
		wrong = append(wrong, r.checkOrder()...)
		wrong = append(wrong, r.checkReads()...)
		if len(r.final) == 0 {
			continue
		}

		wrong = append(wrong, r.checkBrokers()...)
		wrong = append(wrong, r.checkRestoredLog()...)
		events, err := decodeAll(r.final[0].leaves)
		if err != nil {
			wrong = append(wrong, err.Error())
			continue
		}

		wrong = append(wrong, r.checkDrops(events)...)
		wrong = append(wrong, r.checkResumed(events)...)
		opened, ends, more := grantsOf(events)
		maps.Copy(known, opened)
		wrong = append(wrong, more...)
		wrong = append(wrong, r.checkStarts(known)...)
		wrong = append(wrong, r.checkHosts(opened, ends)...)
		wrong = append(wrong, r.checkAudit()...)
	}
	return wrong
}

// checkOrder checks that the recorded operations are linearizable according to the model. Requests affect each other
// only if they have the same user, role and hosts, so each such group is checked separately.
func (r *Run) checkOrder() []string {
	by := map[target][]*Op{}
	for _, op := range r.history.ops {
		by[op.Target] = append(by[op.Target], op)
	}

	var wrong []string
	m := model()
	for _, w := range slices.SortedFunc(maps.Keys(by), func(a, b target) int {
		return cmp.Or(cmp.Compare(a.person, b.person), cmp.Compare(a.role, b.role), cmp.Compare(a.hosts, b.hosts))
	}) {
		ops := operations(by[w])
		result := porcupine.CheckOperationsTimeout(m, ops, checkTimeout)
		if result != porcupine.Ok {
			wrong = append(wrong,
				fmt.Sprintf("no order of what happened to %s's requests for %s@%sexplains what users and hosts were told (%s):\n%s",
					w.person, w.role, w.hosts, result, explainFailure(m, ops)))
		}
	}
	return wrong
}

// explainFailure explains a failed linearizability check. It lists the longest valid order of operations that was found,
// followed by the operations that could not be added to it.
func explainFailure(m porcupine.Model, ops []porcupine.Operation) string {
	_, info := porcupine.CheckOperationsVerbose(m, ops, checkTimeout)
	var best []int
	for _, partition := range info.PartialLinearizations() {
		for _, found := range partition {
			if len(found) > len(best) {
				best = found
			}
		}
	}

	var b strings.Builder
	for _, at := range best {
		fmt.Fprintf(&b, "  %s\n", ops[at].Input.(*Op))
	}
	fmt.Fprintln(&b, "  does not fit:")
	for at, op := range ops {
		if !slices.Contains(best, at) {
			fmt.Fprintf(&b, "  %s\n", op.Input.(*Op))
		}
	}
	return b.String()
}

// checkReads checks that no read of a broker's state was stale. A read must include every write that was acknowledged,
// and everything that another read had returned, before it began. Also, two reads that saw the same number of events
// must have seen the same state.
func (r *Run) checkReads() []string {
	var wrong []string
	digests := map[uint64]statement.Hash{}
	looks := slices.Clone(r.history.reads)
	slices.SortFunc(looks, func(a, b stateRead) int { return cmp.Compare(a.call, b.call) })
	over := slices.Clone(r.history.reads) // the same reads, ordered by when they finished
	var most stateRead

	for _, l := range looks {
		for len(over) > 0 && over[0].back < l.call {
			if over[0].index > most.index {
				most = over[0]
			}
			over = over[1:]
		}
		switch {
		case l.index < most.index:
			wrong = append(wrong, fmt.Sprintf("stale: %s showed %d events at %d, but %s had shown %d at %d", l.at,
				l.index, l.call, most.at, most.index, most.back))
		case l.now < most.now:
			wrong = append(wrong, fmt.Sprintf("time went back: %s says it is %s at %d, %s said %s", l.at, l.now, l.call,
				most.at, most.now))
		case l.index < l.acknowledged:
			wrong = append(wrong, fmt.Sprintf("stale or lost: %s showed %d events at %d, but event %d was acknowledged",
				l.at, l.index, l.call, l.acknowledged-1))
		}

		if had, known := digests[l.index]; known && had != l.digest {
			wrong = append(wrong, fmt.Sprintf("two states of %d events: %s showed %s, another had %s", l.index, l.at,
				l.digest, had))
		}
		digests[l.index] = l.digest
	}
	return wrong
}

// checkBrokers checks that all brokers end with the same state and events, and that no acknowledged write is lost.
func (r *Run) checkBrokers() []string {
	var wrong []string
	one := r.final[0]
	for _, other := range r.final[1:] {
		if other.index != one.index || other.digest != one.digest {
			wrong = append(wrong, fmt.Sprintf("%s has %d events and state %s, %s has %d and %s", other.name,
				other.index, other.digest, one.name, one.index, one.digest))
		}
		if !slices.EqualFunc(other.leaves, one.leaves, bytes.Equal) {
			wrong = append(wrong, fmt.Sprintf("%s and %s have different events", other.name, one.name))
		}
	}

	taken := slices.DeleteFunc(slices.Clone(r.history.ops), func(op *Op) bool {
		return op.Return == 0 || op.Body == nil || op.Answer.kind != ""
	})
	for _, op := range append(taken, r.reported...) {
		if op.Answer.index >= one.index {
			wrong = append(wrong, fmt.Sprintf("lost: the log ends at %d: %s", one.index, op))
			continue
		}
		e, err := event.Decode(one.leaves[op.Answer.index])
		if err != nil {
			wrong = append(wrong, err.Error())
			continue
		}
		if proof, carries := event.ProofOf(e); !carries || proof.Hash() != op.Proof {
			wrong = append(wrong, fmt.Sprintf("lost: event %d is a %s: %s", op.Answer.index, e.Head().Kind, op))
		}
	}
	return wrong
}

// checkRestoredLog checks that a restored log begins with the backup's events, followed by EpochBegun.
func (r *Run) checkRestoredLog() []string {
	if r.restoredFrom == nil {
		return nil
	}
	leaves := r.final[0].leaves
	if len(leaves) <= len(r.restoredFrom) ||
		!slices.EqualFunc(leaves[:len(r.restoredFrom)], r.restoredFrom, bytes.Equal) {
		return []string{"the audit log does not continue from the backup that it was restored from"}
	}
	e, err := event.Decode(leaves[len(r.restoredFrom)])
	if _, begins := e.(*event.EpochBegun); err != nil || !begins {
		return []string{fmt.Sprintf("event %d does not begin the epoch (%v)", len(r.restoredFrom), err)}
	}
	return nil
}

func decodeAll(leaves [][]byte) (events []event.Event, err error) {
	events = make([]event.Event, len(leaves))
	for index, leaf := range leaves {
		if events[index], err = event.Decode(leaf); err != nil {
			return nil, fmt.Errorf("event %d: %w", index, err)
		}
	}
	return events, nil
}

// grantsOf returns the grants that the events opened, the grants that they ended, and any errors in the events' order.
func grantsOf(events []event.Event) (map[broker.Stem]broker.Grant, map[broker.Stem]bool, []string) {
	opened := map[broker.Stem]broker.Grant{}
	ended := map[broker.Stem]bool{}
	var wrong []string
	var now statement.Time
	for index, ev := range events {
		if _, begins := ev.(*event.EpochBegun); begins {
			// Allow the timestamps to go backwards here, because a restore resets the audit log's time to the
			// operator's clock.
			now = 0
		}
		if ev.Head().Index != uint64(index) || ev.Head().At < now {
			wrong = append(wrong, fmt.Sprintf("event %d says that it is %d, at %s after %s", index, ev.Head().Index,
				ev.Head().At, now))
		}
		now = ev.Head().At

		switch e := ev.(type) {
		case *event.GrantOpened:
			if _, twice := opened[e.Grant.Stem]; twice {
				wrong = append(wrong, fmt.Sprintf("event %d opens %s a second time", index, e.Grant.ID))
			}
			opened[e.Grant.Stem] = e.Grant
		case *event.GrantReturned:
			ended[e.Grant.Stem()] = true
		case *event.GrantRevoked:
			ended[e.Grant.Stem()] = true
		}
	}
	return opened, ended, wrong
}

// checkStarts checks that every session that a host allowed has a grant in the log, for that host and that time.
func (r *Run) checkStarts(opened map[broker.Stem]broker.Grant) []string {
	var wrong []string
	for _, s := range r.starts {
		g, committed := opened[s.stem]
		switch {
		case !committed:
			wrong = append(wrong, fmt.Sprintf("%s let something start under %s, which the log does not know", s.host,
				s.stem.Grant()))
		case !slices.Contains(g.Hosts, s.host):
			wrong = append(wrong, fmt.Sprintf("%s let something start under %s, which is for %v", s.host,
				s.stem.Grant(), g.Hosts))
		case s.at < g.From || s.at >= g.Until:
			wrong = append(wrong, fmt.Sprintf("%s let something start under %s at %s, outside %s to %s", s.host,
				s.stem.Grant(), s.at, g.From, g.Until))
		}
	}
	return wrong
}

// checkHosts checks the hosts that connected without saved grants at the end of the run (see probeFreshHosts). Each must
// accept exactly those of its grants that the audit log shows as active.
func (r *Run) checkHosts(opened map[broker.Stem]broker.Grant, ended map[broker.Stem]bool) []string {
	var wrong []string
	for _, n := range r.freshHosts {
		for stem, g := range opened {
			open := slices.Contains(n.stems, stem)
			lives := slices.Contains(g.Hosts, n.host) && !ended[stem] && n.at >= g.From && n.at < g.Until
			switch {
			case open && !lives:
				wrong = append(wrong,
					fmt.Sprintf("%s, told by %s, would let %s start something at %s: it is over, or not for that host",
						n.host, n.by, stem.Grant(), n.at))
			case !open && lives:
				wrong = append(wrong, fmt.Sprintf("%s, told by %s, refuses %s at %s, although the grant is active",
					n.host, n.by, stem.Grant(), n.at))
			}
		}
	}
	return wrong
}

// checkAudit verifies every broker's audit log as an auditor would, both from the first event and from the broker's
// archive snapshot.
func (r *Run) checkAudit() []string {
	var wrong []string
	for i, e := range r.final {
		if i > 0 && e.digest == r.final[0].digest && slices.EqualFunc(e.leaves, r.final[0].leaves, bytes.Equal) {
			continue // no need to verify this log, because it equals the first broker's
		}

		files := fstest.MapFS{}
		head, grown, err := tiles.Grow(statement.LogHead{}, tiles.FromFS(files), e.leaves)
		if err != nil {
			wrong = append(wrong, fmt.Sprintf("%s: %v", e.name, err))
			continue
		}
		for _, f := range grown {
			files[f.Path] = &fstest.MapFile{Data: f.Data}
		}

		signed, err := r.checkpoint(head, e.digest)
		if err != nil {
			wrong = append(wrong, fmt.Sprintf("%s: %v", e.name, err))
			continue
		}
		auditLog := verifylog.AuditLog{Source: tiles.FromFS(files), Signed: signed, Pinned: r.deployment().Chain, Now: e.now}
		if _, err := verifylog.Verify(auditLog, nil); err != nil {
			wrong = append(wrong, fmt.Sprintf("audit verify of %s: %v", e.name, err))
		}

		if e.from == nil {
			continue
		}
		maps.DeleteFunc(files, func(path string, _ *fstest.MapFile) bool {
			isBundle, _ := tiles.CheckPath(path) // paths from Grow are valid
			return isBundle && tiles.IsBefore(e.from.Size(), path)
		})
		auditLog.From = e.from
		if _, err := verifylog.Verify(auditLog, nil); err != nil {
			wrong = append(wrong, fmt.Sprintf("audit verify of %s from its archive snapshot: %v", e.name, err))
		}
	}
	return wrong
}

// checkpoint signs a checkpoint of the audit log with broker b1's key.
func (r *Run) checkpoint(head statement.LogHead, state statement.Hash) (logtree.Signed, error) {
	key := r.deployment().LogKey
	text, err := logtree.Sign(logtree.Checkpoint{Deployment: r.deployment().Chain.Deployment(), LogHead: head, State: state},
		key)
	if err != nil {
		return logtree.Signed{}, err
	}
	public, err := statement.KeyOf(ssh.PublicKey(key.PublicKey()))
	if err != nil {
		return logtree.Signed{}, err
	}
	return logtree.Open(text, r.deployment().Chain.Deployment(), map[statement.BrokerName]statement.Key{"b1": public})
}

// Text returns the run's options, history and journal, for debugging a failure.
func (r *Run) Text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d\noptions %+v\nfaults %v\n", r.Seed, r.options, r.faults)
	for _, c := range r.epochs {
		fmt.Fprintf(&b, "\nHISTORY %d\n%s", c.number, c.history.text())
	}
	fmt.Fprintln(&b, "\nJOURNAL")
	r.cluster.log.mu.Lock()
	defer r.cluster.log.mu.Unlock()
	b.Write(r.cluster.log.all.Bytes())
	return b.String()
}

// Totals sums the statistics of several runs. The zero value is ready to use.
type Totals struct {
	Operations, Reads, Starts, Events, Deaths, Restores int
	Faults                                              map[string]int // by name
	// Reached counts how often the runs hit each rare situation while compressing or dropping events.
	Reached map[string]int
}

// Add adds a run's statistics to the totals.
func (t *Totals) Add(r *Run) {
	for _, c := range r.epochs {
		t.Operations += len(c.history.ops)
		t.Reads += len(c.history.reads)
		t.Starts += len(c.starts)
		if len(c.final) > 0 {
			t.Events += len(c.final[0].leaves) - len(c.restoredFrom)
		}
	}

	t.Restores += len(r.epochs) - 1
	for _, b := range r.cluster.brokers {
		t.Deaths += b.kills
	}

	if t.Faults == nil {
		t.Faults = map[string]int{}
		t.Reached = map[string]int{}
	}
	for what, n := range r.cluster.reached {
		t.Reached[what] += n
	}
	for name, n := range r.faults {
		t.Faults[name] += n
	}
}

// String formats the totals on one line.
func (t Totals) String() string {
	struck := 0
	for _, n := range t.Faults {
		struck += n
	}
	return fmt.Sprintf("%d operations, %d looks, %d starts on hosts, %d events, %d deaths, %d restores, %d faults %v; reached %v",
		t.Operations, t.Reads, t.Starts, t.Events, t.Deaths, t.Restores, struck, t.Faults, t.Reached)
}
