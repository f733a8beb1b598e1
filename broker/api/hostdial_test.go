package api

import (
	"context"
	"crypto/ed25519"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestAHostWaitsLongOnlyForItsLastBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialled, start := make(chan time.Duration, 3), time.Now()
		client, err := NewClient(Config{Identity: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)),
			Policy: &policy.Document{Brokers: map[statement.BrokerName]policy.Broker{
				"b1": {Address: "b1:7443"}, "b2": {Address: "b2:7443"}, "b3": {Address: "b3:7443"}}},
			Dial: func(context.Context, string, string) (net.Conn, error) {
				dialled <- time.Since(start)
				frozen, _ := net.Pipe()
				return frozen, nil
			}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		_, err = client.RecordOnce(t.Context())("checkpoint")
		got := []time.Duration{<-dialled, <-dialled, <-dialled, time.Since(start)}
		want := []time.Duration{0, nextDialTimeout, 2 * nextDialTimeout, 2*nextDialTimeout + nextAnswerTimeout}
		if !unavailable(err) || !slices.Equal(got, want) {
			t.Errorf("dialled and gave up at %v, want %v: %v", got, want, err)
		}
	})
}
