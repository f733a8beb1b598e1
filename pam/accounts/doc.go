// Package accounts makes the own account of a grant's holder, and knows for ever whom each was made for.
//
// A file in /etc, named after the uid, binds account and uid to their owner. It outlasts the account, the agent's state
// and the package. The PAM module reads the same files to keep such an account closed (pam/module/ownaccounts.c).
//
// The agent may not write /etc, so Make runs in a unit of its own. Nothing here gives a grant or a login.
package accounts
