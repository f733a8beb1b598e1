package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/http"

	"pim-ssh/cmd/internal/exporter"
	"pim-ssh/pam/uplink/link"
)

// metricsServer serves pim-hostd's metrics over HTTP. It adds no metrics about pim-uplink itself.
type metricsServer struct{ log *slog.Logger }

// serve runs the metrics endpoint, querying the agent for each request. If the agent does not answer, every path
// returns 503.
func (m metricsServer) serve(ctx context.Context, at link.Endpoint, scrape func(context.Context) (link.Metrics, error)) error {
	var certificate *tls.Certificate
	if at.Cert != nil {
		pair, err := tls.X509KeyPair(at.Cert, at.Key)
		if err != nil {
			return fmt.Errorf("cannot load the metrics cert and key from host.yaml: %w", err)
		}
		certificate = &pair
	}

	return exporter.Serve(ctx, at.Listen, certificate, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		now, err := scrape(r.Context())
		if err != nil {
			http.Error(w, "pim-hostd does not answer", http.StatusServiceUnavailable)
			return
		}

		ready := func(context.Context) error {
			if !now.Ready {
				return errors.New("granting has stopped")
			}
			return nil
		}
		exporter.Handler(ready, exporter.Func(func(s exporter.Scrape) {
			for _, sample := range now.Samples {
				s.Add(sample.Name, sample.Help, sample.Value, sample.Label...)
			}
		})).ServeHTTP(w, r)
	}), m.log)
}
