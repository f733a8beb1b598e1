package ledger

import "pim-ssh/pam/storage"

// The host keeps working if its disk is full, read-only or hung, because the state directory keeps every change in memory and in
// /run. A reboot loses those changes, which may include a revocation or a policy revision. So if the disk still fails
// after a reboot, no session starts until a broker has sent its policy and its list of active grants.
//
// If the disk works again, the host cannot tell the reboot from a power cut, which must not lock users out. It then
// acts as if it had been offline since the last contact that was saved.

const errNeedsList = StaleError("this host may have lost revocations in a disk failure, and has not " +
	"reached a broker since")

// checkUpToDate decides whether this host must wait for a broker's list of active grants. The decision is saved,
// because the state on disk would still be out of date after a clean restart.
func (l *Ledger) checkUpToDate() {
	l.needsList = l.agentDir.MayBeOutOfDate() || l.agentDir.Has(storage.NeedsListFile)
	if l.needsList {
		l.log.Warn("the state directory may lack recent revocations; new sessions wait until this host reaches a broker")
		l.logIfInvalid(l.agentDir.Put(nil, storage.NeedsListFile))
	}
}

// noteListed stops waiting for a broker's list. It is called once all grants that are missing from a full list have
// been ended.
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
