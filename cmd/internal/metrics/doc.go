// Package metrics serves a daemon's Prometheus metrics, /healthz and /readyz on an address of their own.
//
// It asks for no authentication, so no metric names a person, a host or a request.
package metrics
