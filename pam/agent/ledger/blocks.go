package ledger

import (
	"context"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
	"pim-ssh/broker/watch"
	"pim-ssh/pam/clock"
)

// takeBlocks applies the blocks and unblocks in a frame, and saves them before the next frame is read. It logs and
// skips those that it refuses.
func (r *Receiver) takeBlocks(frame watch.BlocksFrame) {
	l := r.ledger
	chain := r.ledger.Chain()
	for _, s := range frame.Keys {
		if err := l.blocks.Take(chain, s.Key, s.Proof); err != nil && !r.throttle.Recently("block", clock.LogPause) {
			l.log.Error("refused a signed message that blocks or unblocks a key", "key", s.Key.Fingerprint(), "error", err)
		}
	}
	if !frame.More {
		l.blocks.Complete(frame.All)
	}
	l.blocks.Sync(chain.Current())
	l.changed.Set()
}

// blockRepairPause is the interval between checks of the files that list the blocked keys.
const blockRepairPause = 2 * time.Second

// RepairBlockFiles writes the lists of blocked keys again whenever somebody changed them, until ctx ends. The PAM
// module reads them.
func (l *Ledger) RepairBlockFiles(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.clock.Tick(blockRepairPause):
			l.blocks.Sync(l.Chain().Current())
		}
	}
}

// BlocksDigest returns a hash from which a broker can tell whether this host has missed a block or an unblock.
func (l *Ledger) BlocksDigest() statement.Hash { return l.blocks.Digest() }

// CheckSigners refuses a grant if a key that is now blocked signed any of its messages: the request, an approval, or
// the naming of an SSH key for the grant. Honest brokers end such a grant themselves, unless they lost the block when
// they were restored from a backup.
func (l *Ledger) CheckSigners(stem broker.Stem) error {
	g, known := l.Lookup(stem)
	if !known {
		return unknownGrant(stem)
	}
	return l.blocks.CheckSigners(g.ID, g.signers)
}

// CheckCaller refuses sudo from a user's own account if one of that user's keys is blocked, and a login from before the
// block may still be running. With the error, it returns what the user should do next.
func (l *Ledger) CheckCaller(account statement.Account, uid uint32, pid int) (next string, err error) {
	return l.blocks.CheckCaller(l.Chain(), account, uid, pid)
}
