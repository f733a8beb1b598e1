package api

import (
	"errors"
	"strings"
	"testing"

	"pim-ssh/broker"
)

// Waiting does not help a computer that knows only the key of a broker that is cut off from the others.
func TestErrorForUnknownBrokerKeySuggestsLoggingInRatherThanWaiting(t *testing.T) {
	cutOff := broker.Refusef(broker.Unavailable, "try again in a moment", "this broker is currently unavailable")
	err := new(Client).unreachable([]error{errWrongBroker, cutOff, errWrongBroker})
	refusal, is := errors.AsType[*broker.Error](err)
	if !is {
		t.Fatal(err)
	}
	for _, want := range []string{cutOff.Hint, "pim-ssh login"} {
		if !strings.Contains(refusal.Hint, want) {
			t.Errorf("the hint %q lacks %q", refusal.Hint, want)
		}
	}
}
