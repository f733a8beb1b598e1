package exporter

import (
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"pim-ssh/packaging/test/ports"
	"pim-ssh/packaging/test/wait"
)

// closeOnLog is a log writer that closes a listener when anything is logged. It frees a port as soon as the server has
// logged that the port is in use.
type closeOnLog struct{ net.Listener }

func (c closeOnLog) Write(line []byte) (int, error) { return len(line), c.Close() }

func TestMetricsAreServedOnceTheirAddressIsAvailable(t *testing.T) {
	port, err := ports.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	address := "127.0.0.1:" + port
	other, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	go Server{Config: Config{Listen: address}, Log: slog.New(slog.NewTextHandler(closeOnLog{other}, nil))}.Run(t.Context())
	err = wait.Retry(20*time.Second, func() error {
		answer, err := http.Get("http://" + address + "/healthz")
		if err == nil {
			answer.Body.Close()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
