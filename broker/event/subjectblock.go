package event

// SubjectBlocked: brokers refuse the sign-ins of a subject or a machine from now on, and pending requests lose its
// approvals. The ends of what it asked for, and of the grants that it approved, follow. From rules 6 on.
type SubjectBlocked KeysBlocked

// SubjectUnblocked: a steward lifted such a block.
type SubjectUnblocked KeysBlocked

// ForSubjectBlock reports whether the signer's subject is blocked, or their token is from before its unblock.
func (e *StatementRefused) ForSubjectBlock() bool {
	code := e.Why.Code
	return code == "subject-blocked" || code == "sign-in-before-unblock" || code == "subject-token-before-unblock"
}
