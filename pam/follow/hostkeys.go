package follow

import (
	"context"
	"slices"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// A host sends sshd's public host keys when it enrols, so that users' ssh clients can verify it without a prompt. If
// root later changes those keys, the host reports the new keys in a message signed with its identity key. Only this
// host can sign that message, so the change needs no confirmation.

// keysPause is the time between two checks of the keys that sshd uses.
const keysPause = 2 * time.Second

type reportedKeys struct {
	Keys []statement.Key `json:"keys"`
	// Epoch is the number of the brokers' last restore from backup, at the time of the report. If it has changed since,
	// the brokers may have lost that report, so the keys are reported again.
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

// reportNewHostKeys reports sshd's host keys to the brokers if the keys have changed since the last report, or if the
// brokers have been restored from a backup since.
func (f *Follower) reportNewHostKeys(ctx context.Context) {
	if !f.agentDir.Has(storage.EnrolledFile) || f.ledger.IsRemoved() {
		return
	}

	keys, err := f.config.HostKeys(ctx)
	if err == nil {
		keys, err = f.ledger.Chain().Current().HostKeysToReport(keys)
	}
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

// savedHostKeys returns the sshd host keys that were last reported to the brokers. If it cannot read them, it returns
// the zero value, which makes the caller report the current keys.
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
