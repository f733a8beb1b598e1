package exporter

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"pim-ssh/broker/lib/backoff"
	"pim-ssh/cmd/internal/program"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Config is the metrics section of broker.yaml.
type Config struct {
	Listen string `yaml:"listen"` // empty disables the server
	Cert   string `yaml:"cert"`
	Key    string `yaml:"key"`
}

// Server serves a daemon's /metrics, /healthz and /readyz endpoints over HTTP.
type Server struct {
	Config
	Collectors []prometheus.Collector
	Ready      func(context.Context) error // decides /readyz; the error's text is not sent to the client
	Log        *slog.Logger
}

const (
	timeout        = 10 * time.Second // HTTP timeout, so that an idle client cannot hold on to a connection
	maxConnections = 16               // keeps unauthenticated clients from using up the daemon's file descriptors
)

// Run serves until ctx ends. After an error it logs and retries, because the address may become available later and the
// daemon works without metrics.
func (s Server) Run(ctx context.Context) {
	if s.Listen == "" {
		return
	}
	logged := ""
	for ctx.Err() == nil {
		err := s.serve(ctx)
		if ctx.Err() == nil && err.Error() != logged {
			s.Log.Error("cannot serve metrics", "listen", s.Listen, "error", err)
			logged = err.Error()
		}
		backoff.Sleep(ctx, 2*time.Second)
	}
}

func (s Server) serve(ctx context.Context) error {
	certificate, err := s.certificate()
	if err != nil {
		return err
	}
	process := collectors.NewProcessCollector(collectors.ProcessCollectorOpts{Namespace: "pim"})
	return Serve(ctx, s.Listen, certificate, Handler(s.Ready, append(slices.Clip(s.Collectors), process)...), s.Log)
}

// Serve answers at an address until ctx ends, and returns why it stopped. Without a certificate the address must be a
// loopback one.
func Serve(ctx context.Context, listen string, certificate *tls.Certificate, handler http.Handler, log *slog.Logger) error {
	listener, err := net.Listen("tcp", listen)
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w: use a port above 1023, or see METRICS in pim-ssh-alerts(7)", err)
	}
	if err != nil {
		return err
	}
	defer listener.Close()

	var open atomic.Int32
	server := &http.Server{Handler: handler, ReadTimeout: timeout, WriteTimeout: timeout, MaxHeaderBytes: 8 << 10,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ConnState: func(conn net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				open.Add(-1)
			} else if state == http.StateNew && open.Add(1) > maxConnections {
				conn.Close()
			}
		}}
	defer context.AfterFunc(ctx, func() { server.Close() })()

	if certificate != nil {
		server.TLSConfig = &tls.Config{Certificates: []tls.Certificate{*certificate}}
		return server.ServeTLS(listener, "", "")
	}
	if !listener.Addr().(*net.TCPAddr).IP.IsLoopback() {
		return program.ErrNeedsTLS
	}
	return server.Serve(listener)
}

// Handler answers /metrics, /healthz and /readyz.
func Handler(ready func(context.Context) error, values ...prometheus.Collector) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(values...)
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4}))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		if ready(r.Context()) != nil {
			http.Error(w, "not ready", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	return mux
}
