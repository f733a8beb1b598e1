package event

// SubjectBlocked records that an SSO subject or workload identity was blocked. Brokers refuse the subject's ID tokens
// and drop its approvals from pending requests. The events that follow end the subject's requests and grants, and the
// grants that it approved. This event needs rules version 6.
type SubjectBlocked KeysBlocked

// SubjectUnblocked records that a steward unblocked an SSO subject or workload identity.
type SubjectUnblocked KeysBlocked

// ForSubjectBlock reports whether the message was refused because the signer's SSO subject is blocked, or because the
// ID token was issued before the subject was unblocked.
func (e *StatementRefused) ForSubjectBlock() bool {
	code := e.Why.Code
	return code == "subject-blocked" || code == "sign-in-before-unblock" || code == "subject-token-before-unblock"
}
