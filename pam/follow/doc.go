// Package follow keeps this host connected to a broker. It enrols the host, passes each frame from the broker to the
// ledger, and sends back the host's reports and state.
//
// It chooses which broker to connect to, and when. It does not decide whether a grant is valid: the ledger verifies the
// grant proofs that it passes on. It runs inside the agent, and holds the host's identity key.
//
// It ends the host's grants in two cases in which the host would not receive revocations. One is a clone: when the
// agent starts, the brokers keep reporting that another machine is connected with this host's identity. The other is
// that the brokers say they do not know the host and, if it is in a pool, refuse to enrol it again. It does not end
// grants merely because the brokers are unreachable.
//
// Read follower.go first, then connection.go (when to connect), providerkeys.go (when to fetch keys) and restore.go.
package follow
