// Package clustertest runs a whole broker cluster in one process for chaos tests. It uses the real raft, bbolt, server
// and watch stream on a simulated network, disks and clocks, which fail according to a seed. Simulated users and hosts
// use the cluster meanwhile, and a checker then compares the history with the documented guarantees.
//
// It is never linked into a program, which the layout test enforces. Its model of the access rules is written from the
// manual and shares no code with package broker.
//
// Everything runs inside testing/synctest, so timeouts, elections and clocks are virtual and a minute takes about a
// second. A seed fixes the faults and the users' actions, but not the order in which goroutines run.
//
// Read chaos.go first, then cluster.go (starting and killing brokers), people.go and model.go.
package clustertest
