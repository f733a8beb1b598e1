// Package statement defines the signed messages ("statements") of users, hosts and stewards: the fields of each kind,
// its signature namespace, and what makes a signature valid.
//
// It decides whether bytes are one well-formed message, and which keys signed them. Package broker decides whether
// those keys are allowed to sign it. This package never reads a clock, a disk, the network or randomness, and it
// imports no other package of the project.
//
// Read statement.go first (the kinds of messages), then proof.go (bytes and signatures), then key.go.
package statement
