package ledger

import (
	"context"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
)

// takeBlocks applies a batch of signed messages that block or unblock keys. It saves the result before it returns, and
// so before anything else from the broker is processed. Invalid messages are logged and skipped.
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

// CheckSigners refuses a grant if any of its messages was signed with a key that is now blocked. Those messages are the
// request, the approvals, and any that names an SSH key for the grant.
//
// Honest brokers normally end such a grant themselves. But they may have forgotten the block after a restore from
// backup.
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
