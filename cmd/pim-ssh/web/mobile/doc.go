// Package mobile implements the mobile approval server (pim-ssh web mobile), on which approvers decide requests from a
// phone, and pim-ssh account passkey, which enrols a phone's passkey.
//
// The server never holds a key that can grant access. It drafts ordinary signed messages, a passkey signs them, and
// brokers and hosts verify them. Each tap is two HTTP requests: one fetches the draft, and one submits the signature.
// Between the two, and for the twelve hours of a session, the browser holds all state, encrypted by the server. An
// anonymous client therefore cannot fill the server's memory, and a restart does not log users out.
//
// Read server.go first, then session.go and decision.go.
package mobile
