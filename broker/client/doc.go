// Package client lets a Go program do what pim-ssh does for a user: join a deployment, request a role, approve or deny
// a request, wait for the decision, fetch the certificate, and end a request or a grant.
//
// It verifies requests, grants, hosts and certificates against the signed policy that the program joined with. A
// request is what its requester signed (see Request for the one exception), a grant is computed from signed messages, a
// host has a token that an operator signed or that a pool in the policy accepts, and a certificate that does not match
// its grant is an error.
//
// Treat these results as unverified claims by the brokers: the types of package api, such as Request.View and the
// answers of Client.API and Client.Login; Dossier.Ended; and the fields whose comments call them unverified. The package
// never reads flags or the terminal. It may refuse a request before sending it, but brokers and hosts decide who gets
// access.
//
// A program joins once, with the signed policy file from a steward, and connects from then on:
//
//	c, err := client.Join(client.Config{Dir: dir, Person: "alice", Signer: signer}, chainFile)
//	err = c.Pin()
//	…
//	c, err := client.Connect(ctx, client.Config{Dir: dir, Person: "alice", Signer: signer})
//
// For an SSO user whom the policy does not list, or for a workload identity, leave Config.Person empty and pass the
// identity provider's token to UseSignIn. The client verifies tokens with keys that it fetches from the provider
// itself.
//
// A program that supports passkeys starts with Client.For. The browser signs, so each message is first a Draft and then
// a Tap.
//
// If the environment variable PIM_SSH_PROXY names an HTTP proxy, the client connects to brokers through it.
//
// Later releases stay compatible with the names that "go doc ./broker/client" shows and that the package's examples use.
// The import paths of this package and of broker, api, policy and statement stay too. The rest of the module's Go API
// may change.
//
// The module path is pim-ssh, which the go command cannot download, so a program's go.mod must point to a copy of this
// repository:
//
//	require pim-ssh v0.0.0
//	replace pim-ssh => ../pim-ssh
//
// A refusal wraps a *broker.Error, whose Kind says whether something was denied, was not found, has expired or can be
// retried. Other errors, such as a malformed file, may not. Read client.go first, then request.go, which verifies what
// the brokers return.
package client
