package ledger

import (
	"context"
	"slices"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/spool"
)

// People's ssh clients know this host by the keys in its enrolment and need no prompt. When root changes the keys of
// sshd, with ssh-keygen, sshd_config and a reload, this host reports the new ones under its identity. Nobody else can
// do that, and nobody has to confirm it.

// keysPause is the time between two checks of the keys that sshd uses.
const keysPause = 2 * time.Second

type reportedKeys struct {
	Keys []statement.Key `json:"keys"`
	// of the brokers that took the keys: after a restore, brokers may know only older ones
	Epoch uint64 `json:"epoch"`
}

// ReportHostKeys reports the keys of this machine's sshd when they change, until ctx ends.
func (f *Follower) ReportHostKeys(ctx context.Context) {
	for {
		f.ReportNewHostKeys(ctx)
		select {
		case <-ctx.Done():
			return
		case <-f.Clock.After(keysPause):
		}
	}
}

// ReportNewHostKeys reports the keys that sshd uses, unless they were reported before.
func (f *Follower) ReportNewHostKeys(ctx context.Context) {
	if !f.Spool.Has(spool.EnrolledFile) || f.Removed() != nil {
		return
	}
	keys, err := f.HostKeys(ctx)
	if err != nil {
		if ctx.Err() == nil && !f.Throttle.Recently("host keys\x00"+err.Error(), clock.LogPause) {
			f.Log.Error("which keys this machine's sshd shows is not known; people go by those that they were told",
				"error", err)
		}
		return
	}
	current := reportedKeys{keys, f.Ledger.Facts().Epoch.Epoch}
	if last := f.lastReportedKeys(); last.Epoch == current.Epoch && slices.Equal(last.Keys, current.Keys) {
		return
	}
	f.Reports.Put(statement.Report{What: statement.HostKeysChanged, Service: "pim-hostd", At: f.Clock.Now(),
		HostKeys: keys})
	f.Reports.Flush()
	f.Log.Warn("told people which keys this machine's sshd shows", "keys", fingerprints(keys))
	f.saveHostKeys(current)
}

func fingerprints(keys []statement.Key) []string {
	var all []string
	for _, key := range keys {
		all = append(all, key.Fingerprint())
	}
	return all
}

// lastReportedKeys returns the keys that were reported last; none if that is not known, and then they are reported
// again.
func (f *Follower) lastReportedKeys() (last reportedKeys) {
	data, err := f.Spool.Read(spool.HostKeysFile)
	if err != nil || statement.DecodeStrict(data, &last) != nil {
		return reportedKeys{}
	}
	return last
}

func (f *Follower) saveHostKeys(keys reportedKeys) {
	f.Spool.Lock()
	defer f.Spool.Unlock()
	if err := f.Spool.PutJSON(keys, spool.HostKeysFile); err != nil {
		f.Log.Error("told again after a restart", "error", err)
	}
}
