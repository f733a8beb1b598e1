package follow

import (
	"context"
	"slices"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// Users' ssh clients verify this host by the keys in its enrolment, without a prompt. When root changes sshd's keys,
// the host reports the new ones, signed with its identity key. Nobody else can do that, so nobody has to confirm the
// change.

// keysPause is the time between two checks of the keys that sshd uses.
const keysPause = 2 * time.Second

type reportedKeys struct {
	Keys []statement.Key `json:"keys"`
	// Epoch is the brokers' epoch when the keys were reported. After a restore, the brokers may know only older keys.
	Epoch uint64 `json:"epoch"`
}

func (f *Follower) watchHostKeys(ctx context.Context) {
	for {
		f.reportNewHostKeys(ctx)
		select {
		case <-ctx.Done():
			return
		case <-f.clock.Tick(keysPause):
		}
	}
}

// reportNewHostKeys reports the keys that sshd uses, unless they were reported before.
func (f *Follower) reportNewHostKeys(ctx context.Context) {
	if !f.agentDir.Has(storage.EnrolledFile) || f.ledger.IsRemoved() {
		return
	}

	keys, err := f.config.HostKeys(ctx)
	if err != nil {
		if ctx.Err() == nil && !f.throttle.Recently("host keys\x00"+err.Error(), clock.LogPause) {
			f.log.Error("cannot read sshd's host keys; clients keep those that were last reported", "error", err)
		}
		return
	}

	current := reportedKeys{keys, f.ledger.Snapshot().Epoch.Epoch}
	if last := f.savedHostKeys(); last.Epoch == current.Epoch && slices.Equal(last.Keys, current.Keys) {
		return
	}

	f.config.Reports.Put(statement.Report{What: statement.HostKeysChanged, Service: "pim-hostd", At: f.clock.Now(), HostKeys: keys})
	f.config.Reports.Flush()
	var fingerprints []string
	for _, key := range keys {
		fingerprints = append(fingerprints, key.Fingerprint())
	}
	f.log.Warn("reported sshd's host keys to the brokers", "keys", fingerprints)
	f.saveHostKeys(current)
}

// savedHostKeys returns the keys that were last reported. If they are not known, the keys are reported again.
func (f *Follower) savedHostKeys() (last reportedKeys) {
	if saved := f.hostKeys.Load(); saved != nil {
		return *saved
	}
	if err := f.agentDir.ReadJSON(&last, storage.HostKeysFile); err != nil {
		return reportedKeys{}
	}
	f.hostKeys.CompareAndSwap(nil, &last)
	return last
}

func (f *Follower) saveHostKeys(keys reportedKeys) {
	f.hostKeys.Store(&keys)
	if err := f.agentDir.PutJSON(keys, storage.HostKeysFile); err != nil {
		f.log.Error("cannot save which host keys were reported; they are reported again after a restart", "error", err)
	}
}
