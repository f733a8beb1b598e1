// Package cluster makes several brokers one: commands go through raft, package fsm decides them, and what it decides
// is appended to the event log that will be audited.
//
// It decides when a command is committed, whether this broker may answer for the cluster, and whether the disk under it
// is the one it left. It never decides what a command means, never looks into a statement, and serves no routes.
// cmd/pim-brokerd/wire.go connects it to package server, which it never imports.
//
// Read DESIGN.md for the reasons, then node.go and machine.go (the state machine under raft). Package storage has the
// disk, package transport the connections.
package cluster
