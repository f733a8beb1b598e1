package main

import (
	"strings"
	"testing"
)

func TestOnlyRequestsForConfiguredRolesAreRead(t *testing.T) {
	const inbox = `{"review":"g-a","person":"alice","role":"root","at":"2027-01-31T09:00:00Z"}
{"renewal":"root","person":"alice"}
{"revision":2,"person":"alice"}
{"id":7,"role":["root"]}
{"id":"d-1","person":"alice","role":"root","duration":60}
{"id":"r-a","person":"alice","role":"other","duration":60}
{"id":"r-b","person":"alice","role":"root","duration":60}
`
	arrivals := make(chan request, 10)
	b := bot{schedules: map[string]schedule{"root": commandSchedule([]string{"true"})}}
	b.readInbox(strings.NewReader(inbox), arrivals)
	if first := <-arrivals; first.ID != "r-b" || len(arrivals) > 0 {
		t.Errorf("read %v and %d more", first, len(arrivals))
	}
}
