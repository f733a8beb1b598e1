package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/uplink"
	"pim-ssh/pam/uplink/link"
)

func start(t *testing.T) link.Uplink {
	at := link.Uplink{Socket: filepath.Join(t.TempDir(), "s")}
	listener, err := net.Listen("unix", at.Socket)
	if err != nil {
		t.Fatal(err)
	}
	server := uplink.Server{ServeMetrics: metricsServer{slog.New(slog.DiscardHandler)}.serve}
	go server.Serve(t.Context(), listener)
	return at
}

func TestMetricsEndpointReturns503IfTheAgentDoesNotAnswer(t *testing.T) {
	address := fmt.Sprintf("127.%d.%d.98:9444", byte(os.Getpid()>>8), byte(os.Getpid()))
	get := func(path string) string {
		response, err := http.Get("http://" + address + path)
		if err != nil {
			return err.Error()
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		return fmt.Sprintf("%d %s", response.StatusCode, body)
	}
	await := func(path, want string) {
		t.Helper()
		if !wait.Poll(time.Minute, func() bool { return strings.Contains(get(path), want) }) {
			t.Fatalf("%s: %s, want %s", path, get(path), want)
		}
	}
	values := make(chan link.Metrics, 1) // the agent hangs while it is empty
	agent, stop := context.WithCancel(t.Context())
	defer stop()
	go start(t).ServeMetrics(agent, link.Endpoint{Listen: address}, func() link.Metrics { return <-values })
	defer close(values)

	values <- link.Metrics{}
	await("/healthz", "200 ok")
	open := link.Metrics{Samples: []link.Sample{{Name: "pim_x_total", Help: "X.", Value: 2, Label: []string{"id", "a"}}}}
	for _, c := range []struct {
		path, want string
		values     link.Metrics
	}{
		{"/metrics", "200 # HELP pim_x_total X.\n# TYPE pim_x_total counter\npim_x_total{id=\"a\"} 2\n", open},
		{"/readyz", "200 ok\n", link.Metrics{Ready: true}},
		{"/readyz", "503 not ready\n", link.Metrics{}},
	} {
		values <- c.values
		if got := get(c.path); got != c.want {
			t.Errorf("%s: %q, want %q", c.path, got, c.want)
		}
	}
	if got := get("/healthz"); got != "503 pim-hostd does not answer\n" {
		t.Errorf("of a hung agent: %q", got)
	}
	values <- link.Metrics{Ready: true} // the late answer to that request
	values <- link.Metrics{}
	if got := get("/readyz"); got != "503 not ready\n" {
		t.Errorf("after a late answer: %q", got)
	}
	stop()
	await("/healthz", "connection refused")
}

func TestServingMetricsFailsWithAClearErrorIfTLSIsMisconfigured(t *testing.T) {
	for want, at := range map[string]link.Endpoint{
		"requires TLS":                   {Listen: ":0"},
		"metrics cert and key from host": {Listen: ":0", Cert: []byte("no PEM")},
	} {
		if err := start(t).ServeMetrics(t.Context(), at, nil); !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
