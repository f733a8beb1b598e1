package exporter

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// Scrape collects the metrics for one Prometheus scrape.
type Scrape chan<- prometheus.Metric

// Add emits one value, as a counter if name ends in _total and as a gauge otherwise. label is optional, and is a
// label's name followed by its value.
func (s Scrape) Add(name, help string, value float64, label ...string) {
	kind := prometheus.GaugeValue
	if strings.HasSuffix(name, "_total") {
		kind = prometheus.CounterValue
	}
	half := len(label) / 2
	s <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, label[:half], nil), kind, value, label[half:]...)
}

// Flag emits 1 for true and 0 for false.
func (s Scrape) Flag(name, help string, is bool, label ...string) {
	s.Add(name, help, map[bool]float64{true: 1}[is], label...)
}

// Func is a collector that reads its values at each scrape.
type Func func(Scrape)

// Describe sends no descriptors. Prometheus then treats the collector as "unchecked", and lets it emit any metrics.
func (Func) Describe(chan<- *prometheus.Desc) {}

// Collect calls the function.
func (f Func) Collect(to chan<- prometheus.Metric) { f(to) }
