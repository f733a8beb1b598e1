// Package link is the protocol between the root agent and pim-uplink, and root's end of it.
//
// Root has no network. It connects to the uplink's Unix socket once for each call, and the uplink talks to brokers.
// Root trusts the uplink no more than a broker: each message has a largest size, each wait for an answer a deadline, and texts are
// made printable. Whatever breaks the protocol is an unavailable broker, so that callers try again and drop nothing.
//
// It is trusted code. It assumes that only root can open or replace the socket, and that callers verify every signature
// in what it returns. The host's identity key stays here, and signs only TLS handshakes for the uplink.
//
// Read message.go first, then client.go. pam/uplink is the other end. keyfetch.go is root's call to pim-keyfetch, whose
// answer it does believe.
package link
