// Package forger simulates, for tests, an attacker who holds every private key of a deployment: the broker's identity
// key, the CA key, and users' keys. It signs and alters messages, runs a broker or an uplink that sends whatever a test
// wants, and logs in over ssh with certificates that OpenSSH's client would not offer. A Front shows an auditor a
// forged audit log and forged recordings.
//
// The package checks nothing itself: the tests check that the product refuses. No program imports it, which the layout
// test verifies. broker/brokertest builds the test deployment. Read attacker.go first.
package forger
