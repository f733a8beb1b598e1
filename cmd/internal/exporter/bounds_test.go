package exporter

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"

	"pim-ssh/packaging/test/wait"
)

func TestNumberOfDistinctValuesOfAMetricLabelIsLimited(t *testing.T) {
	var ids LabelValues
	for n := range maxLabelValues {
		if id := strconv.Itoa(n); ids.Of(id) != id {
			t.Fatalf("value %d is replaced", n)
		}
	}
	if fresh, known := ids.Of("fresh"), ids.Of("0"); fresh != "other" || known != "0" {
		t.Errorf("at the limit a new value is %q, and a known one %q", fresh, known)
	}
}

func TestConnectionsForMetricsAreLimited(t *testing.T) {
	address := fmt.Sprintf("127.%d.%d.99:9443", byte(os.Getpid()>>8), byte(os.Getpid()))
	go Server{Config: Config{Listen: address}, Log: slog.New(slog.DiscardHandler)}.Run(t.Context())
	// served reports whether a new connection gets an answer. The connection stays open.
	var open []net.Conn
	served := func() bool {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return false
		}
		t.Cleanup(func() { conn.Close() })
		fmt.Fprint(conn, "GET /healthz HTTP/1.1\r\nHost: x\r\n\r\n")
		answer := make([]byte, len("HTTP/1.1 200"))
		if _, err := io.ReadFull(conn, answer); err != nil {
			return false
		}
		open = append(open, conn)
		return strings.HasSuffix(string(answer), "200")
	}
	await := func(what string) {
		wait.For(t, "an answer "+what, served)
	}
	for range maxConnections {
		await("below the limit")
	}
	if served() {
		t.Error("a connection beyond the limit is served")
	}
	open[0].Close()
	await("after a connection was closed")
}
