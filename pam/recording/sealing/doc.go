// Package sealing is the agent's side of session recording. It receives events from pim-record, encrypts and signs them
// in chunks, keeps the chunks on disk until the brokers have them, and reports their hashes to the audit log. It does
// the same with sudo's logs of break-glass sessions.
//
// It follows three rules. A recorder's events are acknowledged only after their chunk is written, so killing the agent
// loses none. A chunk or its hash leaves the host only after it is synced to disk, so a host that loses power never
// sends two chunks with the same number. Anything that is left out is counted as a gap.
//
// It never grants access and never writes plaintext to disk. Read sealer.go first, then serve.go and seal.go.
// journal.go has the files on disk, ship.go and anchor.go send chunks and hashes, and recover.go runs when the agent
// starts. sessions.go, logins.go and gone.go detect recorders that never connected or exited early, and leftovers.go
// detects processes that outlive their recorder.
package sealing
