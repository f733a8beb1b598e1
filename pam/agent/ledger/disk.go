package ledger

import "pim-ssh/pam/storage"

// The host keeps working if its disk is full, read-only or hung, because pam/storage keeps unwritten changes in memory
// and in /run. A reboot loses those changes, which may include a revocation or a policy revision. So if the disk still
// fails after a reboot, no session starts until a broker has sent its policy and its list of active grants.
//
// If the disk works again after the reboot, nothing shows that changes were lost. It looks like an ordinary power cut,
// which must not lock users out. So the host acts as if it had been offline since the last contact that reached the
// disk.

const errNeedsList = StaleError("this host may have lost revocations in a disk failure, and has not " +
	"reached a broker since")

// checkUpToDate sets l.needsList if the state on disk may lack revocations. New sessions then wait until a broker has
// sent its list of active grants. It saves the flag in a marker file, because restarting the agent does not bring the
// lost revocations back.
func (l *Ledger) checkUpToDate() {
	l.needsList = l.agentDir.MayBeOutOfDate() || l.agentDir.Has(storage.NeedsListFile)
	if l.needsList {
		l.log.Warn("the state directory may lack recent revocations; new sessions wait until this host reaches a broker")
		l.logIfInvalid(l.agentDir.Put(nil, storage.NeedsListFile))
	}
}

// noteListed clears l.needsList, so that new sessions no longer wait for a broker's full list of active grants. Call it
// once that list has arrived, and all grants that were not on it have been ended.
func (l *Ledger) noteListed() {
	l.mu.Lock()
	was := l.needsList
	l.needsList = false
	l.mu.Unlock()
	if was {
		l.agentDir.Discard(storage.NeedsListFile)
		l.changed.Set()
	}
}
