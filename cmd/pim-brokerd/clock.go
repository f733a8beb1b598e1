package main

import (
	"time"

	"pim-ssh/broker/statement"
)

// clock is the broker's source of the time of day. It is alone in this file because the tests of the simulated company
// build a broker with another file in its place.
func clock() statement.Time { return statement.TimeOf(time.Now()) }
