package summary

import (
	"testing"

	"pim-ssh/broker"
)

func TestARemovedKeyIsNotCalledForeign(t *testing.T) {
	for name, why := range map[string]broker.Reason{
		"as rules 4 stored it": {Text: "the request statement names alice but key SHA256:abc is not theirs"},
		"with a code":          {Code: "key-foreign", Args: []string{"request", "alice", "SHA256:abc"}},
	} {
		if got, want := endReason(why), "a policy change removed alice or their key SHA256:abc"; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
