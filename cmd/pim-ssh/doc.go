// Command pim-ssh is the CLI: engineers request roles and use them, approvers answer requests, operators enrol hosts,
// and stewards change the policy.
//
// It decides nothing about access; brokers and hosts do. It does decide what its user sees and signs. Everything that it
// shows of a request or a grant comes from signed bytes that broker/client has verified against the signed policy. It
// writes no private key outside the ssh-agent and the runtime directory.
//
// Each topic has a folder, and cli has what they share. Read commands.go first, then cli/env.go.
package main
