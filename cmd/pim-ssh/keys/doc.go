// Package keys finds a user's SSH keys in an ssh-agent, in files and on security keys, and signs with them. It also
// creates a key for a new user, and stores the keys and certificates of grants where ssh can find them.
//
// The package chooses which of a user's keys signs a message, but never what is signed. It never copies a user's
// private key. It may copy a security key's file, but that file is useless without the device. The keys that pim-ssh
// creates for grants are stored nowhere except in memory, in the ssh-agent and in the runtime directory.
//
// Read find.go first, then grants.go.
package keys
