// Package ledger holds this host's verified view of the policy and the grants. It verifies what the brokers send, saves
// it through pam/storage, and answers whether a grant may start a session on this host now.
//
// It trusts neither the messages from brokers (frames) nor whoever delivers them. It accepts a grant only after
// broker.Prove has verified the signed messages behind it. A broker can end a grant without a signature, by sending a
// notice or by omitting the grant from its list. A heartbeat is unsigned, but can let a proved grant be used: it marks
// the end of the broker's list of grants, and keeps the host from counting as offline, which some roles limit.
// Heartbeats also affect when a signed policy revision with a delay takes effect (announced.go), and how the host
// recovers from a wrong clock (newesttime.go). The ledger does assume that only root can write to the state directory
// and /run/pim-ssh, and that nobody can set the boottime clock.
//
// The code uses some older names. A Dossier is a grant proof, a statement is a signed message, a Chain is the signed
// policy with its revisions, and the AgentDir is the state directory. A tombstone is the stored record that a grant has
// ended for good.
//
// The identity provider keys that the ledger uses and saves come only from the signed policy and from pim-keyfetch.
// pam/follow passes in the brokers' messages through a Receiver, and pam/agent sets up the machine and ends
// sessions according to the ledger.
//
// Read ledger.go first (the state and its locks), then maystart.go (the rule), stream.go (what each frame does),
// dossiers.go, policy.go and ends.go. Grants of SSO users also involve providerkeys.go, signin.go and account.go. To
// list the files in which a bug could give access, use `go run ./packaging/test/trusted/explain`.
package ledger
