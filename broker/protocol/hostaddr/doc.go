// Package hostaddr parses and formats host addresses the way ssh does (host, host:port and [host]:port), and writes the
// known_hosts lines that pin a host's keys to them.
//
// It does not decide which addresses or keys belong to a host: package client verifies that. Read address.go first.
package hostaddr
