// Package cluster is pim-ssh cluster: it shows the brokers' state, adds and removes them, raises the rules they decide
// under, writes backups of their record, and signs restores from them.
//
// It decides nothing: operators sign, and the brokers decide on what they signed. A backup and a restore verify every
// event themselves.
//
// Read change.go first, then restore.go.
package cluster
