package api

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"
)

func TestABrokerIsDialledAtItsLastAddressWhileDNSHangs(t *testing.T) {
	broker, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	hung := &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		silent, _ := net.Pipe()
		return silent, nil
	}}
	resolves := true
	dial := new(LastAddresses).around(func(ctx context.Context, network, address string) (net.Conn, error) {
		if resolves {
			address = broker.Addr().String()
		}
		dialer := net.Dialer{Resolver: hung}
		if strings.Contains(address, ".test:") {
			dialer.Timeout = 50 * time.Millisecond
		}
		return dialer.DialContext(ctx, network, address)
	})
	for _, resolves = range []bool{true, false} {
		conn, err := dial(t.Context(), "tcp", "b1.test:7443")
		if err != nil {
			t.Fatalf("DNS answers: %v; %v", resolves, err)
		}
		conn.Close()
	}
	if _, err := dial(t.Context(), "tcp", "b2.test:7443"); err == nil {
		t.Error("reached a broker whose address was never known")
	}
}
