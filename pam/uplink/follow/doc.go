// Package follow keeps this host connected to a broker: it enrols the host, hands each frame to the ledger, and sends
// the host's reports and state back.
//
// It decides no access, and the ledger trusts it no more than a broker. It decides which broker is asked, and when. On
// a host that would not hear of a revocation (a copy of a running machine, or one that the brokers have forgotten) it
// ends every grant.
//
// Read follower.go first, then connection.go (when to dial), providerkeys.go (when to fetch) and restore.go.
package follow
