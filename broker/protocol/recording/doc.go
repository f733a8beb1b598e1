// Package recording defines the format of session recordings.
//
// A recording is a list of events: the output of one terminal or command, and any input that did not come from a
// terminal. Keystrokes and the data of file transfers are not recorded. The host splits it into chunks (Piece). It
// encrypts each chunk with age for the recipients in the policy, and signs a header with the hashes of the encrypted
// data and of the previous header. Its reports put the newest hash into the audit log (statement.Anchor). Brokers can
// read the headers, which name the host, grant and account, but reading the events takes a recipient's private key.
// Brokers cannot alter a chunk without that being detected, nor drop one that a hash in the audit log covers.
//
// Nothing in this package grants access. Read event.go first, then chunk.go.
package recording
