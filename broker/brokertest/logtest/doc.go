// Package logtest has audit logs for tests, in memory or archived. It is separate from brokertest to avoid an import
// cycle with the tests of package fsm.
package logtest
