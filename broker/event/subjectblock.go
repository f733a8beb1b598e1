package event

// SubjectBlocked records that brokers now refuse the ID tokens of an SSO subject or workload identity, and drop its
// approvals from pending requests. The events that follow end its own requests and grants, and the grants that it
// approved. It needs rules 6.
type SubjectBlocked KeysBlocked

// SubjectUnblocked records that a steward unblocked an SSO subject or workload identity.
type SubjectUnblocked KeysBlocked

// ForSubjectBlock reports whether the signer's subject is blocked, or their token is from before its unblock.
func (e *StatementRefused) ForSubjectBlock() bool {
	code := e.Why.Code
	return code == "subject-blocked" || code == "sign-in-before-unblock" || code == "subject-token-before-unblock"
}
