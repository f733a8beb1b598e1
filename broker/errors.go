package broker

import "pim-ssh/broker/protocol/refusal"

// Aliases for the types of package refusal. Programs that use broker/client refer to the types by these names.
type (
	Kind    = refusal.Kind
	Error   = refusal.Error
	Code    = refusal.Code
	Reason  = refusal.Reason
	Wording = refusal.Wording
)

// The kinds of refusal.
const (
	Invalid     = refusal.Invalid
	Denied      = refusal.Denied
	Missing     = refusal.Missing
	Conflict    = refusal.Conflict
	Expired     = refusal.Expired
	Unavailable = refusal.Unavailable
)

// Refuse is refusal.Refuse: a refusal with a code, which the audit log can store.
func Refuse(kind Kind, code Code, args ...any) *Error { return refusal.Refuse(kind, code, args...) }

// Refusef is refusal.Refusef: a refusal from free text, which must never reach the audit log.
func Refusef(kind Kind, hint, format string, args ...any) *Error {
	return refusal.Refusef(kind, hint, format, args...)
}

// KindOf is refusal.KindOf.
func KindOf(err error) Kind { return refusal.KindOf(err) }

// ReasonOf is refusal.ReasonOf.
func ReasonOf(err error) Reason { return refusal.ReasonOf(err) }
