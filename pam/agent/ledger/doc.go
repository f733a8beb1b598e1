// Package ledger holds this host's verified view of the policy and the grants. It verifies what the brokers send, saves
// it through pam/storage, and answers whether a grant may start a session on this host now.
//
// It trusts neither a frame from a broker nor whoever delivers it. Only signed messages give access, and only
// broker.Prove turns them into a grant. Unsigned input (the end of a grant, a heartbeat, a list that omits a grant) can
// only remove access, or keep a role's offline limit from removing it. The ledger does assume that only root can write
// to the state directory and /run/pim-ssh, and that nobody can set the boottime clock.
//
// Some types keep their released names. A Dossier is a grant proof, a statement is a signed message, a Chain is the
// signed policy with its revisions, and the AgentDir is the state directory. A tombstone marks a grant as ended for good.
//
// The package never starts or kills a process. Its only connection is to pim-keyfetch, its only source of identity
// providers' keys. pam/uplink/follow passes frames to it through a Receiver, and pam/agent applies its answers to the
// machine.
//
// Read ledger.go first (the state and its locks), then maystart.go (the rule), stream.go (what each frame does),
// dossiers.go, policy.go and ends.go. Grants of SSO users also involve providerkeys.go, signin.go and account.go.
// `go run ./packaging/trusted/explain` lists the files that can give access. The others can only take it away.
package ledger
