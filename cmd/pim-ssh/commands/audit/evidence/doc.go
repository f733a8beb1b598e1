// Package evidence implements pim-ssh audit evidence. An auditor exports a folder from the brokers (write.go), and
// anyone can verify or play it (verify.go). Verifying and playing never contact a broker, and work on a computer that
// has not joined the deployment. Verifying needs the deployment's ID but no private key. Playing also needs a key that
// decrypts the recordings.
//
// Package broker/auditor/evidence defines the format and determines what a folder proves. Read write.go first.
package evidence
