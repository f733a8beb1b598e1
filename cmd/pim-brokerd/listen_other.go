//go:build !linux

package main

import "syscall"

// setUserTimeout does nothing outside Linux. There, a broker runs only for `make try`, whose simulated hosts are in the
// same process.
func setUserTimeout(string, string, syscall.RawConn) error { return nil }
