package ledger

// stopReason is a reason why this host refuses new sessions under grants. By itself it ends no running session.
type stopReason int

const (
	hostRemoved stopReason = iota // an operator removed the host; this also ends every grant
	hostCopied                    // another running machine has this identity
	// The file about the brokers' last restore from backup is unreadable, so it is unknown which requests the restore
	// cancelled.
	epochDamaged
	policyBroken // a revision is missing, or the policy has a fork
	sudoUnsafe   // sudo cannot enforce grants; this stops only sudo, and must be the last constant
)

// stopReasons is indexed by stopReason. Each element is the error with which new sessions are refused, or nil if that
// reason does not apply.
type stopReasons [sudoUnsafe + 1]error

// setStop stores the error for a stopReason, or clears it if cause is nil. It returns the previous error.
func (l *Ledger) setStop(reason stopReason, cause error) (before error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before = l.stops[reason]
	l.stops[reason] = cause
	return before
}

// SetCopied stores whether another running machine has this host's identity. A clone refuses new sessions under grants.
func (l *Ledger) SetCopied(isCopy bool) {
	if isCopy {
		l.setStop(hostCopied, ErrCopy)
	} else {
		l.setStop(hostCopied, nil)
	}
}

// SetSudoError stores why grants cannot use sudo, or nil if they can. It returns the previous value.
func (l *Ledger) SetSudoError(cause error) (before error) {
	defer l.changed.Set()
	return l.setStop(sudoUnsafe, cause)
}
