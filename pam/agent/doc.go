// Package agent activates and ends grants on this host, and tells sshd and sudo whether a session may start.
//
// pam/agent/ledger says which grants are valid. For each of them the agent sets up a window: a systemd unit, the timers
// that kill it, sudo rules and group memberships. It moves every new session into that unit. Everything that ends a
// window is in place before the first session starts, so killing the agent can remove access but never add any.
//
// The agent assumes that the kernel identifies callers correctly, that systemd's timers fire, and that only root can
// write to /run/pim-ssh. The fields of a question are unverified claims of the caller. The Observer and the Connection
// are not trusted: nothing they do or return can allow a session.
//
// A single goroutine, the loop, opens and closes windows; one pass over all grants is a round. Answering a question
// only reads state and moves a process into an existing unit.
//
// A grant's holder is the user who requested it. Its stem is the ID that its request, unit and principal share. A
// finding is a problem that the host's own checks found, for which the agent may withhold part of a grant.
//
// Read allow.go first (every way to answer "allow"), then login.go and sudo.go (its checks), window.go (the state and
// its locks), loop.go, open.go and end.go.
package agent
