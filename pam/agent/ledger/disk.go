package ledger

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/storage"
)

// A disk that is full, read-only or hung stops nothing: the spool keeps every change in memory and in /run. A reboot loses
// those, and with them perhaps a revocation or a policy revision. So if the disk still fails after a reboot, nothing starts until
// a broker has sent its policy and its list of live grants. If it works again, the host cannot tell the reboot from a power
// cut, which must lock nobody out. It then acts as if it had been offline since the last contact that the disk saved.

const errNeedsList = StaleError("this host may have lost revocations in a disk failure, and has not " +
	"reached a broker since")

// checkUpToDate decides whether this host must wait for a broker's list. The answer is saved, because stopping this agent
// cleanly would not make the disk any newer.
func (l *Ledger) checkUpToDate() {
	if l.needsList = l.spool.MayBeOutOfDate() || l.spool.Has(storage.NeedsListFile); l.needsList {
		l.log.Warn("the state directory may lack recent revocations; new sessions wait until this host reaches a broker")
		l.logIfInvalid(l.spool.Put(nil, storage.NeedsListFile))
	}
}

// noteListed is called when every grant that a broker's whole list lacks has been ended.
func (l *Ledger) noteListed() {
	l.mu.Lock()
	was := l.needsList
	l.needsList = false
	l.mu.Unlock()
	if was {
		l.spool.Discard(storage.NeedsListFile)
		l.changed.Set()
	}
}

// logIfInvalid takes the result of a write to the spool, which fails only for a value that cannot be encoded.
func (l *Ledger) logIfInvalid(err error) {
	if err != nil {
		l.log.Error("cannot encode a state file", "error", err)
	}
}

// diskFindings says what is wrong with the disk.
func (l *Ledger) diskFindings() []finding.Finding {
	const effect = "; grants and revocations still work, but a reboot loses what is not saved"
	dir := l.spool.Path()
	var f finding.Finding
	switch err := l.spool.Failure(); {
	case err == nil:
		return nil
	case storage.IsFull(err):
		f = finding.New(finding.DiskFull, dir, "the disk of its state directory is full or out of inodes"+effect,
			"free some space: df -h "+dir+"; df -i "+dir)
	case errors.Is(err, storage.ErrHung):
		f = finding.New(finding.DiskHung, dir, "the disk of its state directory is not responding"+effect,
			"check the disk or its server, and do not restart pim-hostd until it responds: journalctl -k")
	case errors.Is(err, storage.ErrNewEnrolment):
		f = finding.New(finding.DiskUnwritable, dir, err.Error(), "systemctl restart pim-hostd")
	default:
		for errors.Unwrap(err) != nil { // without the name of a temporary file, which changes with every attempt
			err = errors.Unwrap(err)
		}
		f = finding.New(finding.DiskUnwritable, dir, "cannot write to its state directory ("+err.Error()+")"+effect,
			"repair the disk (journalctl -k), or mount it read-write; then: systemctl restart pim-hostd")
	}
	return []finding.Finding{f}
}

// enforcingPatience is how long an answer to sshd or sudo waits for the disk, once.
const enforcingPatience = 250 * time.Millisecond

// IsEnforcing looks at the disk each time. While the disk hangs, the last answer stays valid.
func (l *Ledger) IsEnforcing() bool {
	is, err := storage.Wait(&l.enforcingDisk, func() (bool, error) { return l.readEnforcing(), nil })
	if err != nil {
		return l.wasEnforcing.Load()
	}
	l.wasEnforcing.Store(is)
	return is
}

// readEnforcing follows the same rule as the C module: this host only observes when the directory is plainly absent, and
// not when it cannot be read.
func (l *Ledger) readEnforcing() bool {
	_, err := os.Lstat(l.config.EnforcingDir)
	return !errors.Is(err, fs.ErrNotExist)
}
