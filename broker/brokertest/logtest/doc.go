// Package logtest has event logs for tests, in memory or archived. It is apart from brokertest, which the tests of
// package fsm import.
package logtest
