// Package phone is pim-ssh page, the server on which approvers answer from a phone, and pim-ssh passkey, which enrols a
// phone there.
//
// The server holds no key that can grant. It drafts the ordinary statements, a passkey signs them, and brokers and hosts
// verify them. A tap is two HTTP requests: one for the draft, one with the signature. Between them, and for a session's
// twelve hours, the browser keeps all state, sealed by the server. So a stranger can fill no table, and a restart signs
// nobody out.
//
// Read server.go first, then signin.go and answer.go.
package phone
