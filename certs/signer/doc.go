// Package signer is a broker's certificate authority: it opens the CA key and signs the certificates of grants.
//
// The key is in a file that only the broker may read (a systemd credential), or behind an ssh-agent socket (HSM, TPM,
// YubiKey). Unsafe files and weak keys are refused. No private key is printed, copied or logged. Hosts do not trust
// what is signed here: they check it with package certs.
//
// Read issue.go first, then open.go, agent.go and generate.go.
package signer
