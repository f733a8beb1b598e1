// Package users adds a user to the policy by invitation. It implements pim-ssh user add, which a steward runs, and
// pim-ssh login CODE, which the new user runs.
//
// The two commands talk through a mailbox on a broker, encrypted with a key from the line. They never trust that broker:
// the steward accepts only a key that comes from a holder of the line, and the user only the policy that the line pins
// and its signed successors. The line's secret is never sent anywhere.
//
// Read add.go first, then accept.go.
package users
