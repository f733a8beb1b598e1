// Command pim-ssh is the program that people type: engineers ask for roles and use them, approvers decide, operators
// enrol hosts, stewards change the policy.
//
// It decides nothing about access: brokers and hosts do. It decides what its person sees and signs. All that it shows
// of a request or a grant comes from signed bytes, which broker/client verified against the policy chain that the
// person joined with. It uses no certificate that says anything else than the grant. It writes no private key outside
// the ssh-agent and the runtime directory.
//
// The commands about requests and grants are in the package requests, and others with a topic of their own are beside it.
// All share the package cli, which has their environment, output, exit codes and the connection to the brokers; keys
// finds the person's ssh keys. Read commands.go first, then cli/env.go; wire.go hands the commands their environment.
package main
