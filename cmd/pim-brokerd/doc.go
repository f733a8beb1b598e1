// Command pim-brokerd is the broker daemon. It combines a cluster member, the API server and the background jobs, and
// has the commands that set up, back up and restore a broker's data.
//
// It decides where files are stored and in which order components start. It contains no access rules, which are in
// package broker. Read commands.go for the command line, then wire.go, which assembles a running broker.
package main
