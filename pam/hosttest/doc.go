// Package hosttest provides a host for tests, with a real state directory, real cgroups, callers with real uids, and
// clocks that a test can set.
//
// It does not import the agent, so that the agent's own tests can use it. Package agenttest starts an agent on it. Read
// machine.go first.
package hosttest
