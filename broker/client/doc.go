// Package client lets a Go program do what pim-ssh does for a person: join a deployment, ask for a role, approve or
// deny, wait for the decision, collect the certificate, and end a request or a grant.
//
// Everything it returns was verified against the policy chain that the program joined with: a
// request is what its person signed, a grant is computed from signed statements, a host is one that an operator signed
// for, and a certificate that says anything else than the grant is an error. What brokers alone say is in the fields of
// type api.RequestView and api.GrantView. It reads no flags, no environment and no terminal, and decides nothing about
// access: brokers and hosts do.
//
// A program joins once with the file that a steward hands out, and connects from then on:
//
//	c, err := client.Join(client.Config{Dir: dir, Person: "alice", Signer: signer}, chainFile)
//	err = c.Pin()
//	…
//	c, err := client.Connect(ctx, client.Config{Dir: dir, Person: "alice", Signer: signer})
//
// Somebody whom the policy does not list, and a machine, leave Config.Person empty and pass a provider's token to
// UseSignIn. The client verifies tokens by keys that it fetches from the provider itself.
//
// A program that serves passkeys begins at Client.For: a browser signs, so each statement is a Draft and then a Tap.
//
// The module's path is pim-ssh, which no proxy serves. So a program's go.mod names a copy of this repository:
//
//	require pim-ssh v0.0.0
//	replace pim-ssh => ../pim-ssh
//
// Errors are of type *broker.Error, whose Kind says whether something was denied, is missing, came too late or may be
// tried again. Read client.go first, then request.go, which verifies what brokers show.
package client
