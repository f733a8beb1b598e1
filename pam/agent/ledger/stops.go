package ledger

// stopReason is a reason why this host starts nothing. Sessions that run are not affected.
type stopReason int

const (
	hostRemoved  stopReason = iota // by an operator; this also ends every grant
	hostCopied                     // another running machine has this identity
	epochDamaged                   // the last restore cannot be read, so void requests are not known
	policyBroken                   // a revision is missing, or the policy has a fork
	sudoUnsafe                     // this machine's sudo cannot enforce; the last reason, and it stops sudo alone
)

// stopReasons is the set of reasons that hold now, each with its cause.
type stopReasons [sudoUnsafe + 1]error

// setStop sets the cause of a reason, nil if the reason does not hold, and returns the cause before.
func (l *Ledger) setStop(reason stopReason, cause error) (before error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before, l.stops[reason] = l.stops[reason], cause
	return before
}

// SetCopied says whether another running machine has this host's identity. A copy starts nothing.
func (l *Ledger) SetCopied(isCopy bool) {
	if isCopy {
		l.setStop(hostCopied, ErrCopy)
	} else {
		l.setStop(hostCopied, nil)
	}
}

// SetSudoError says why no sudo may start under grants, nil if it may, and returns what was said before.
func (l *Ledger) SetSudoError(cause error) (before error) {
	defer l.changed.Set()
	return l.setStop(sudoUnsafe, cause)
}
