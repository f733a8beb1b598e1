// Package keys finds a user's SSH keys in an ssh-agent, in files and on security keys, and signs with them. It also
// creates a key for a new user, and stores the keys and certificates of grants where ssh can find them.
//
// It chooses which of the keys in the policy signs a message, but never what is signed. It never copies a user's
// private key, only the file of a security key, which is useless without the device. The keys that pim-ssh creates for
// certificates are kept only in memory, in the ssh-agent and in the runtime directory.
//
// Read find.go first, then grants.go.
package keys
