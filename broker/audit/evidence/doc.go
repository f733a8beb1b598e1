// Package evidence writes and verifies a folder that proves grants and entries to somebody who has only the
// deployment's id: no key, no broker and no network.
//
// The id is the hash of the first policy revision. The chain from there gives the keys of people, of operators and so
// of hosts, and of the brokers who sign checkpoints. An auditor signs the list of the folder's files. That signature
// shows that nobody changed the folder since; what the folder says of a grant never rests on it, unless Limits says so.
//
// Open trusts no byte of a folder and never takes the id from it. The package asks no broker and reads no clock.
// Read format.go first, then open.go and judge.go.
package evidence
