package main

import (
	"testing"
)

func TestBotSkipsInboxItemsThatAreNotRequests(t *testing.T) {
	const inbox = `{"review":"g-a","person":"alice","role":"root","at":"2027-01-31T09:00:00Z"}
{"renewal":"root","person":"alice"}
{"revision":2,"person":"alice"}
{"id":7,"role":["root"]}
{"id":"d-1","person":"alice","role":"root","duration":60}
{"id":"r-a","person":"alice","role":"other","duration":60}
{"id":"r-b","person":"alice","role":"root","duration":60}
`
	if got := parseInbox([]byte(inbox))["root"]; len(got) != 1 || got[0].ID != "r-b" {
		t.Errorf("read %v", got)
	}
}
