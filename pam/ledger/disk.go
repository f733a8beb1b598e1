package ledger

import (
	"time"

	"pim-ssh/pam/clock"
	"pim-ssh/pam/spool"
)

// retryPause is the time between the last write that failed and a new request for what the disk did not take.
const retryPause = 30 * time.Second

// skipDiskError keeps a disk error from ending the stream, because a revocation may come next on it. What the disk
// did not take is requested again once it works.
func (f *Follower) skipDiskError(err error) error {
	if !spool.IsDiskError(err) {
		return err
	}
	f.diskFailedAt = f.Clock.Boot()
	f.HandleDiskError(err)
	if !f.Throttle.Recently("missed", clock.LogPause) {
		f.Log.Error("not kept on disk; what comes after it is heard all the same", "error", err)
	}
	return nil
}

// noteDisk takes the result of the write that each beat causes, so that the host's state says within a beat whether the
// disk takes writes. One file that fails stops nothing: the disk is tried with the file that the agent's loop uses.
func (f *Follower) noteDisk(result error) {
	f.Spool.Lock()
	f.Ledger.RLock()
	failed, newest := f.Ledger.Disk != nil, f.Ledger.NewestTime
	f.Ledger.RUnlock()
	var err error
	if result != nil && !failed && newest != 0 {
		err = f.Spool.PutTime(spool.NewestTimeFile, newest)
	}
	f.Spool.Unlock()
	if err != nil {
		f.HandleDiskError(err)
	} else if failed {
		f.Wake.Set() // the loop tries the disk again
	}
}

// diskWorksAgain reports whether the disk works again after it refused what a broker sent. The whole list is then
// requested again.
func (f *Follower) diskWorksAgain() bool {
	f.Ledger.RLock()
	defer f.Ledger.RUnlock()
	return f.diskFailedAt != 0 && f.Ledger.Disk == nil && f.Clock.Boot()-f.diskFailedAt > retryPause
}
