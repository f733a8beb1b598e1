// Package hosttest is a host for tests: a real spool, real cgroups, callers with real uids, and settable clocks.
//
// It does not import the agent, so that the agent's own tests can use it. Package agenttest starts an agent on it.
package hosttest
