// Package keys finds and uses the ssh keys of a person: in an ssh-agent, in files, and in security keys. It also keeps
// the keys and certificates of grants where ssh finds them.
//
// It decides which of the keys that the policy lists signs a statement, and never what is signed. No private key of a
// person leaves its place; the keys that pim-ssh makes for certificates are kept in memory, in the ssh-agent and in the
// runtime directory, and nowhere else.
//
// Read find.go first, then grants.go.
package keys
