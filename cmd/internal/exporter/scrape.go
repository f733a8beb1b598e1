package exporter

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// Scrape takes the values of one scrape.
type Scrape chan<- prometheus.Metric

// Add gives one value. A name that ends in _total is a counter. label is nothing, or a name and its value.
func (s Scrape) Add(name, help string, value float64, label ...string) {
	kind := prometheus.GaugeValue
	if strings.HasSuffix(name, "_total") {
		kind = prometheus.CounterValue
	}
	half := len(label) / 2
	s <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, label[:half], nil), kind, value, label[half:]...)
}

// Flag gives 1 for true and 0 for false.
func (s Scrape) Flag(name, help string, is bool, label ...string) {
	s.Add(name, help, map[bool]float64{true: 1}[is], label...)
}

// Func is a collector that reads its values at each scrape.
type Func func(Scrape)

// Describe announces nothing, which makes it an unchecked collector.
func (Func) Describe(chan<- *prometheus.Desc) {}

// Collect calls the function.
func (f Func) Collect(to chan<- prometheus.Metric) { f(to) }
