// Package cli is what the commands of pim-ssh share: help, completion, the output format, the user's directories, the
// connection to brokers, and how errors become messages, hints and exit codes. It also formats durations, times and lists.
//
// It knows no command and decides nothing about requests, hosts or policies. It never touches the real environment: the
// program passes that in an Env.
//
// Read env.go first, then connect.go.
package cli
