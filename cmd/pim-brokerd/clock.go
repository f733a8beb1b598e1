package main

import (
	"time"

	"pim-ssh/broker/statement"
)

// clock returns the current time for the whole broker. It has its own file, so that the tests that simulate a company
// can replace the file at build time and control the time.
func clock() statement.Time { return statement.TimeOf(time.Now()) }
