// Package metrics defines a broker's Prometheus metrics, all named pim_broker_*.
//
// Most are read from the running broker at each scrape (scrape.go, limits.go), and a few are counted as things happen
// (counters.go). Package exporter serves them. Every metric must also be listed in packaging/doc/reference/metrics.md.
package metrics
