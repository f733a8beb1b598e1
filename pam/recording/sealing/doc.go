// Package sealing is the agent's part in recording. It takes events from pim-record, seals and signs them as pieces,
// keeps the pieces on disk until brokers have them, and anchors them in the record. It does the same with what sudo
// recorded of break-glass sessions.
//
// Three rules order its work. A recorder's events are acknowledged once their piece is written, so an agent that is
// killed loses none. A piece or an anchor leaves the host only once it is synced, so a host that loses power never
// shows two pieces of one number. Whatever is left out is counted as a gap.
//
// Nothing here gives access, and no plain text is written. Read sealer.go first, then serve.go and seal.go. journal.go
// has the files, ship.go and anchor.go what leaves the host, and recover.go what an agent does when it starts.
// sessions.go, logins.go and gone.go notice recorders that never came or left early.
package sealing
