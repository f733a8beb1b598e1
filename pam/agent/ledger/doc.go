// Package ledger is what this host believes: it verifies what brokers send, saves it in the spool, and answers whether
// a grant may start something here and now.
//
// It assumes nothing about a frame or who delivers it. Only signed statements give access, and broker.Prove alone turns
// them into a grant. What has no signature (an end, a beat, a list that lacks a grant) can only take access away, or
// keep a role's offline limit from doing so. The ledger does assume that only root can write the spool and
// /run/pim-ssh, and that nobody can set the boottime clock.
//
// The package starts no process and kills none, and its only connection is to pim-keyfetch, from which alone it takes
// providers' keys. pam/uplink/follow hands it frames through a Receiver. pam/agent asks it, and makes the machine agree with it.
//
// Read ledger.go first (the state and its locks), then maystart.go (the rule), stream.go (what each frame does) and
// ends.go. Grants by sign-in add providerkeys.go, signin.go and account.go.
package ledger
