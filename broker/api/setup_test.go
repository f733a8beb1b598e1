package api

import (
	"encoding/json/v2"
	"net/http"
	"sync/atomic"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/invite"
)

func TestFirstContactWithBrokerRetriesAfterClosedConnection(t *testing.T) {
	var calls atomic.Int32
	var own atomic.Pointer[Setup]
	fake := newFakeBroker(t, func(w http.ResponseWriter, _ *http.Request) {
		if calls.Add(1) == 1 {
			panic(http.ErrAbortHandler) // closes the connection
		}
		_ = json.MarshalWrite(w, own.Load())
	})
	own.Store(&Setup{Name: "b1", Identity: fake.key, CA: fake.key, Log: fake.key})
	entry := policy.Broker{Address: fake.address, Identity: fake.key, CA: fake.key, Log: fake.key}
	if _, err := MeetBroker(t.Context(), invite.Line{Address: fake.address, Pin: invite.BrokerPin("b1", entry)}); err != nil {
		t.Error(err)
	}
}
