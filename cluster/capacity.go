package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker"
	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/rules/fsm"
	"pim-ssh/broker/statement"
	"pim-ssh/cluster/transport"
)

// diskSpaceEvery is how often a broker checks its free disk space, and how often the leader asks for the others'.
const diskSpaceEvery = 2 * time.Second

// diskSpace is what the leader knows about free space on the brokers' disks.
type diskSpace struct {
	mu               sync.Mutex             // guards the fields below
	full             []statement.BrokerName // voters whose disk is almost full, which may include this broker; sorted
	withSpace        []transport.Seat       // other voters that reported enough free space
	votes            int
	noHandOverBefore time.Time // earliest time of the next leadership transfer for lack of space
	warned           bool
}

// watchDiskSpace monitors disk space until the node closes. It keeps this broker's reserved space topped up. If this broker
// is the leader, it also asks the others whether their disks are almost full.
func (n *Node) watchDiskSpace() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	look := time.NewTicker(diskSpaceEvery)
	defer look.Stop()
	go func() {
		<-n.closing
		cancel()
	}()

	for {
		n.updateDiskSpace(ctx)
		select {
		case <-look.C:
		case <-n.closing:
			return
		}
	}
}

func (n *Node) updateDiskSpace(ctx context.Context) {
	if err := n.reserve.Fill(); err != nil {
		n.log.Error("cannot reserve disk space for revocations", "error", err)
	}

	low := n.Low()
	n.diskSpace.mu.Lock()
	if low != n.diskSpace.warned {
		n.diskSpace.warned = low
		if low {
			n.log.Error("DISK ALMOST FULL: access to hosts is granted only while a majority of the brokers "+
				"have free space; revocations still work", "dir", n.machine.disk.Dir)
		} else {
			n.log.Info("the disk has free space again", "dir", n.machine.disk.Dir)
		}
	}
	n.diskSpace.mu.Unlock()

	if n.raft.State() == raft.Leader {
		n.askForDiskSpace(ctx, low)
	}
}

// askForDiskSpace asks every voter whether its disk is almost full, and stores the answers in n.diskSpace.
func (n *Node) askForDiskSpace(ctx context.Context, low bool) {
	seats := slices.DeleteFunc(n.Seats(), func(s transport.Seat) bool { return !s.Votes })
	answers := make([]transport.Status, len(seats))
	silent := make([]bool, len(seats))
	var asked sync.WaitGroup
	for i, seat := range seats {
		if seat.ID() == n.id {
			answers[i].Low = low
			continue
		}
		asked.Go(func() {
			status, err := n.askStatus(ctx, seat.Name)
			answers[i] = status
			silent[i] = err != nil
		})
	}
	asked.Wait()

	n.diskSpace.mu.Lock()
	defer n.diskSpace.mu.Unlock()
	n.diskSpace.full = nil
	n.diskSpace.withSpace = nil
	n.diskSpace.votes = len(seats)
	for i, seat := range seats {
		switch {
		case silent[i]:
		case answers[i].Low:
			n.diskSpace.full = append(n.diskSpace.full, seat.Name)
		case seat.ID() != n.id:
			n.diskSpace.withSpace = append(n.diskSpace.withSpace, seat)
		}
	}
	slices.Sort(n.diskSpace.full)
}

// Low reports whether this broker's disk is almost full.
func (n *Node) Low() bool { return n.reserve.Low() }

// checkDiskSpace refuses a command if disk space is too low. Urgent commands, such as revocations, always pass. Hosts'
// reports pass while at least half of this broker's reserved space is unused. A command that could grant access needs
// free space on a majority of the brokers. A leader that is low on space transfers leadership to a broker that has
// enough.
func (n *Node) checkDiskSpace(urgency fsm.Urgency) error {
	low := n.Low()
	n.diskSpace.mu.Lock()
	defer n.diskSpace.mu.Unlock()
	lows := n.diskSpace.full
	rooms := len(n.diskSpace.withSpace)
	if !low {
		rooms++
		lows = lists.Without(lows, n.name)
	} else if !slices.Contains(lows, n.name) {
		lows = append(slices.Clone(lows), n.name)
	}
	enough := len(lows) == 0 || rooms > n.diskSpace.votes/2

	switch urgency {
	case fsm.Urgent, fsm.Recovery:
		return nil
	case fsm.Notice:
		if !n.reserve.HalfUsed() {
			return nil
		}
	default:
		if enough && low {
			n.handOverForDiskSpace()
		} else if enough {
			return nil
		}
	}

	return &broker.Error{Kind: broker.Unavailable,
		Msg: fmt.Sprintf("the disk is almost full on %s, so this is refused; revocations, policy changes and admin roles still work",
			text.Join(lows, ", ")),
		Hint: "free disk space on those brokers"}
}

// handOverForDiskSpace transfers leadership to a broker that has free disk space. The caller holds n.diskSpace.mu.
func (n *Node) handOverForDiskSpace() {
	if time.Now().Before(n.diskSpace.noHandOverBefore) {
		return
	}
	n.diskSpace.noHandOverBefore = time.Now().Add(handOverEvery)
	to := n.diskSpace.withSpace[0]
	n.log.Warn("this broker's disk is almost full; handing over leadership", "broker", to.Name)
	n.transferLeadership(to) // completes in the background
}
