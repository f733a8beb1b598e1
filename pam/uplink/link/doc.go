// Package link defines the protocol between the agent and pim-uplink, and implements the agent's end.
//
// The agent runs as root and has no network. It connects to the uplink's Unix socket once for each call, and the uplink
// talks to the brokers. The agent trusts the uplink no more than a broker: every message has a size limit, every wait
// has a deadline, and all text is made printable. A protocol violation is treated as an unavailable broker, so callers
// retry and drop nothing.
//
// This is trusted code. It assumes that only root can open or replace the socket, and that callers verify every
// signature in what it returns. The host's identity key never leaves the agent, which signs only TLS handshakes for the
// uplink.
//
// Read message.go first, then call.go and client.go. pam/uplink is the other end. keyfetch.go is the agent's call to
// pim-keyfetch, whose answer it does trust.
package link
