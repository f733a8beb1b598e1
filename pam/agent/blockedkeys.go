package agent

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/system"
)

// blockCountFile, in the spool, says how many keys are blocked.
const blockCountFile = "blocked-count"

// openBlocks reads the list of blocked keys and repairs it.
func (a *Agent) openBlocks() {
	a.Blocks = ledger.Open(ledger.BlockConfig{StateDir: filepath.Dir(a.EnforcingDir), RunDir: a.RunDir,
		CountFile: a.Spool.Path(blockCountFile), Hierarchies: a.Hierarchies, IsEnforcing: a.IsEnforcing, Clock: a.Clock,
		Log: a.Log})
	a.syncBlocks()
}

const blockSyncPause = 2 * time.Second

// keepBlocks repairs the list of blocked keys until ctx ends.
func (a *Agent) keepBlocks(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.Clock.After(blockSyncPause):
			a.syncBlocks()
		}
	}
}

// syncBlocks makes the list right, and makes what is wrong with it a part of this host's state.
func (a *Agent) syncBlocks() {
	a.Blocks.Sync(a.Ledger.Facts().Chain.Current())
	found := a.Blocks.Findings()
	for _, id := range ledger.FindingIDs {
		if at := slices.IndexFunc(found, func(f finding.Finding) bool { return f.ID == id }); at >= 0 {
			a.Warnings.Set(found[at])
		} else {
			a.Warnings.Clear(id)
		}
	}
}

// checkSignersNotBlocked refuses a grant that rests on a blocked key.
func (a *Agent) checkSignersNotBlocked(v ledger.View) error {
	if a.Blocks.IsEmpty() {
		return nil
	}
	a.Ledger.RLock()
	dossier := v.Dossier
	a.Ledger.RUnlock()
	return a.Blocks.CheckSigners(dossier)
}

// judgeLoginBeforeBlock denies a caller whom a blocked key may have logged in. For all others its why is nil.
func (a *Agent) judgeLoginBeforeBlock(account statement.Account, p *system.Peer) verdict {
	next, err := a.Blocks.CheckCaller(a.Ledger.Facts().Chain, account, p.RealUID, p.PID)
	return deny(err, next)
}
