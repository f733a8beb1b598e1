package link

import (
	"context"
	"encoding/json/v2"
	"time"
)

// Endpoint is where the uplink serves the host's metrics.
type Endpoint struct {
	Listen string `json:"listen"`
	Cert   []byte `json:"cert,omitzero"` // the TLS certificate in PEM; if empty, TLS is off
	Key    []byte `json:"key,omitzero"`  // the TLS private key in PEM
}

// Metrics are the agent's values at one moment.
type Metrics struct {
	Ready   bool     `json:"ready"`
	Samples []Sample `json:"samples"`
}

// Sample is one value. A name that ends in _total is a counter.
type Sample struct {
	Name  string   `json:"name"`
	Help  string   `json:"help"`
	Value float64  `json:"value"`
	Label []string `json:"label,omitzero"` // an optional Prometheus label, as {name, value}
}

// scrapePause is like askPause, but longer, because collecting metrics costs more than a signature.
const scrapePause = 50 * time.Millisecond

// ServeMetrics has the uplink listen at an endpoint, and calls scrape for each request there, until an error occurs.
// The uplink caches no values, so a dead or hung agent has no metrics.
func (u Uplink) ServeMetrics(ctx context.Context, at Endpoint, scrape func() Metrics) error {
	c, err := u.dial(ctx, Call{Op: OpMetrics, Endpoint: at})
	if err != nil {
		return err
	}
	defer c.close()

	for {
		if _, err := c.expect(KindAsk, maxShort, 0); err != nil {
			return err
		}
		body, err := json.Marshal(scrape())
		if err != nil {
			return err
		}
		if err := c.write(KindReply, body); err != nil {
			return err
		}
		time.Sleep(scrapePause)
	}
}
