// Package hostaddr spells the addresses of hosts as ssh does: host, host:port and [host]:port, and the lines of
// known_hosts that pin a host's keys to them.
//
// It does not decide which addresses or keys belong to a host: package client verifies that.
package hostaddr
