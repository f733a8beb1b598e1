package ledger

import (
	"pim-ssh/broker/watch"
	"pim-ssh/pam/clock"
)

// takeBlocks applies the blocks and lifts of a frame, and has them written before the next frame is read. One that
// does not count is logged, and holds up nothing else.
func (f *Follower) takeBlocks(frame watch.BlocksFrame) {
	chain := f.Ledger.Facts().Chain
	for _, s := range frame.Keys {
		err := f.Blocks.Take(chain, s.Key, s.Proof)
		if err != nil && !f.Throttle.Recently("block", clock.LogPause) {
			f.Log.Error("a block or a lift does not count here", "key", s.Key.Fingerprint(), "error", err)
		}
	}
	if !frame.More {
		f.Blocks.Complete(frame.All)
	}
	f.Blocks.Sync(chain.Current())
}
