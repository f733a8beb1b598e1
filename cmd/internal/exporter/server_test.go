package exporter

import (
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"
)

// closeOnLog frees a port once the server has logged that it cannot have it.
type closeOnLog struct{ net.Listener }

func (c closeOnLog) Write(line []byte) (int, error) { return len(line), c.Close() }

func TestMetricsAreServedOnceTheirAddressIsAvailable(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := other.Addr().String()
	go Server{Config: Config{Listen: address}, Log: slog.New(slog.NewTextHandler(closeOnLog{other}, nil))}.Run(t.Context())
	deadline := time.Now().Add(20 * time.Second)
	for now := range time.Tick(50 * time.Millisecond) {
		answer, err := http.Get("http://" + address + "/healthz")
		if err == nil {
			answer.Body.Close()
			return
		}
		if now.After(deadline) {
			t.Fatal(err)
		}
	}
}
