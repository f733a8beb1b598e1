package metrics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Config is the key metrics of broker.yaml and host.yaml.
type Config struct {
	Listen string `yaml:"listen"` // "": nothing is served
	Cert   string `yaml:"cert"`
	Key    string `yaml:"key"`
}

// Server is one daemon's endpoints.
type Server struct {
	Config
	Collectors []prometheus.Collector
	Ready      func(context.Context) error // its error is not shown
	Log        *slog.Logger
}

const (
	timeout        = 10 * time.Second
	maxConnections = 16 // anybody may connect, and the daemon needs its descriptors
)

// Run serves until ctx ends. It only logs an error: the daemon's work goes on without metrics.
func (s Server) Run(ctx context.Context) {
	if s.Listen == "" {
		return
	}
	if err := s.serve(ctx); ctx.Err() == nil {
		s.Log.Error("metrics are not served", "listen", s.Listen, "error", err)
	}
}

func (s Server) serve(ctx context.Context) error {
	listener, err := net.Listen("tcp", s.Listen)
	if err != nil {
		return err
	}
	defer listener.Close()
	var open atomic.Int32
	server := &http.Server{Handler: s.handler(), ReadTimeout: timeout, WriteTimeout: timeout, MaxHeaderBytes: 8 << 10,
		ErrorLog: slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug),
		ConnState: func(conn net.Conn, state http.ConnState) {
			if state == http.StateClosed {
				open.Add(-1)
			} else if state == http.StateNew && open.Add(1) > maxConnections {
				conn.Close()
			}
		}}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if s.Cert != "" {
		return server.ServeTLS(listener, s.Cert, cmp.Or(s.Key, s.Cert))
	}
	if !listener.Addr().(*net.TCPAddr).IP.IsLoopback() {
		return errors.New("an address beyond loopback needs TLS: add cert and key, or listen at 127.0.0.1")
	}
	return server.Serve(listener)
}

func (s Server) handler() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(s.Collectors...)
	registry.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{Namespace: "pim"}))
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{MaxRequestsInFlight: 4}))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		if s.Ready(r.Context()) != nil {
			http.Error(w, "not ready", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	return mux
}
