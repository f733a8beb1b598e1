// Package follow keeps this host connected to a broker. It enrols the host, passes each frame from the broker to the
// ledger, and sends back the host's reports and state.
//
// It chooses which broker to connect to, and when. It never grants access, and the ledger trusts it no more than a
// broker. It ends every grant on a host that would not receive revocations: a clone of a running machine, or a host
// that the brokers no longer know.
//
// Read follower.go first, then connection.go (when to connect), providerkeys.go (when to fetch keys) and restore.go.
package follow
