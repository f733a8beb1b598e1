//go:build !linux

package main

import "syscall"

// setUserTimeout does nothing. Only the trial runs here, and its hosts are in the same process.
func setUserTimeout(string, string, syscall.RawConn) error { return nil }
