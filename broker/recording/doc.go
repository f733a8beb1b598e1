// Package recording is the format of recorded sessions.
//
// A recording is what passed through one terminal or command: a list of events. A host cuts the list into pieces. It
// seals each piece with age for the recipients in the policy, and signs a header with the hash of the sealed bytes and
// the hash of the header before. Its reports put the newest hash into the record (statement.Anchor). So brokers can lose
// pieces, which shows, and can neither read nor alter them.
//
// Nothing here gives access. Read event.go first, then piece.go.
package recording
