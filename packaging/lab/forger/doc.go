// Package forger is an attacker who holds every private key of a deployment: the broker's identity key, the CA key, and
// the keys of people. It signs and alters statements, runs a broker or an uplink that sends what a test wants, and
// logs in over ssh with certificates that OpenSSH's client would not offer. As a Front it shows an auditor a record and
// recordings of its own making.
//
// It decides nothing: those under attack must refuse. No program imports it, which the layout test checks. It sits
// beside the lab's tests; read attacker.go first. broker/brokertest builds the deployment that it attacks.
package forger
