package ledger

import (
	"errors"
	"fmt"
	"time"

	"pim-ssh/pam/storage"
)

// While the disk takes nothing, nothing starts: the next agent would undo an end that only memory holds. A full disk
// still opens windows while the spool's reserve for ends lasts, so that somebody can log in and make room.

// diskPause is the time between two tries to write to a disk that failed.
const diskPause = time.Second

// diskState is whether the spool can be written.
type diskState struct {
	err        error         // of the last write that must not get lost; nil if it succeeded
	hasReserve bool          // err says that the disk is full, and there is still room for ends
	nextTryAt  time.Duration // boottime
}

// diskFailed notes that a write failed that must not get lost. The caller may hold saving.
func (l *Ledger) diskFailed(err error) {
	reserve := l.spool.ReservedBytes()
	now := diskState{err: err, hasReserve: storage.IsFull(err) && reserve >= storage.MinReserve,
		nextTryAt: l.clock.Boot() + diskPause}
	l.mu.Lock()
	before := l.disk
	l.disk, l.stops[diskUnwritable] = now, nil
	if !now.hasReserve {
		l.stops[diskUnwritable] = fmt.Errorf("its state directory cannot be written: %w", err)
	}
	l.mu.Unlock()
	switch {
	case now.hasReserve && !before.hasReserve:
		l.log.Error("the disk that holds the state directory is full; new grants work only until the reserved space "+
			"is used up: free some space", "error", err,
			"left", reserve-storage.MinReserve)
	case !now.hasReserve && (before.err == nil || before.hasReserve):
		l.log.Error("granting has stopped on this host until its state directory can be written", "error", err)
	}
}

// diskWorks notes that such a write succeeded. The caller does not hold saving.
func (l *Ledger) diskWorks() {
	l.mu.Lock()
	hadFailed := l.disk.err != nil
	l.disk, l.stops[diskUnwritable] = diskState{}, nil
	l.mu.Unlock()
	if hadFailed {
		l.log.Info("the state directory can be written again")
		l.saveMissedFiles()
	}
}

func (l *Ledger) isDiskFailing() bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.disk.err != nil
}

// checkDisk takes the result of the write that each beat causes, so that the host's state says within a beat whether
// the disk takes writes. One file that fails stops nothing: the disk is tried with the file that Maintain writes.
func (l *Ledger) checkDisk(result error) {
	if l.isDiskFailing() {
		l.changed.Set() // Maintain tries it again
		return
	}
	if result == nil {
		return
	}
	l.saving.Lock() // so that this write does not overtake one of a newer time
	defer l.saving.Unlock()
	if newest := l.Snapshot().NewestTime; newest != 0 {
		if err := l.spool.PutTime(storage.NewestTimeFile, newest); err != nil {
			l.diskFailed(err)
		}
	}
}

// saveMissedFiles writes what a full disk did not take: policy revisions in their order, and dossiers.
func (l *Ledger) saveMissedFiles() {
	l.saving.Lock()
	defer l.saving.Unlock()
	chain := l.Chain()
	var errs []error
	for i, proof := range chain.Proofs() {
		revision := uint64(i + 1)
		if name := storage.PolicyName(revision); revision > l.enrolment.Chain.Ref().Revision && !l.spool.Has(storage.PolicyDir, name) {
			errs = append(errs, l.spool.PutJSON(proof, storage.PolicyDir, name), l.spool.PutJSON(chain.Ref(), storage.NewestPolicyFile))
		}
	}
	unsaved := map[*heldDossier]heldDossier{}
	l.mu.RLock()
	for _, h := range l.dossiers {
		if h.dossierUnsaved {
			unsaved[h] = *h
		}
	}
	l.mu.RUnlock()
	for h, was := range unsaved {
		err := l.spool.PutDossier(was.dossier, was.grant.kept)
		l.mu.Lock()
		h.dossierUnsaved = err != nil
		l.mu.Unlock()
		errs = append(errs, err)
	}
	l.spool.Reserve() // last: on a disk that is nearly full the reserve would take the room of the files above
	if err := errors.Join(errs...); err != nil {
		l.diskFailed(err)
	}
}
