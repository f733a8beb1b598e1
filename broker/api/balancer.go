package api

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"os"
	"sync/atomic"
)

// This file recognises the errors that a misconfigured load balancer causes for a client. A load balancer must pass the
// bytes on unchanged. It cannot terminate TLS, because both ends check each other's exact key. Nor can it add a header,
// because a broker expects the connection to begin with the TLS handshake.

// PlainTCPHint is the advice shown to users when a TLS handshake fails in a way that points to a proxy or load
// balancer.
const PlainTCPHint = "a proxy or load balancer in front of a broker must pass plain TCP, without the PROXY protocol or TLS " +
	"termination; if there is none, check the address, and on the broker run: journalctl -u pim-brokerd"

// handshakeError means that the server accepted the TCP connection, but did not behave like a broker in the TLS
// handshake.
type handshakeError string

func (e handshakeError) Error() string { return string(e) }

const (
	errHungUp handshakeError = "it closed the connection during the TLS handshake, which happens behind a load " +
		"balancer that uses the PROXY protocol"
	errOtherTLS handshakeError = "it is not a broker, or a load balancer terminates TLS"
)

// RouteHint returns the next step for an error that a proxy or a load balancer may have caused, and "" for any other.
func RouteHint(err error) string {
	if errors.As(err, new(handshakeError)) {
		return PlainTCPHint
	}
	refusal, _ := errors.AsType[proxyError](err)
	return refusal.hint
}

// explainingTransport explains failed TLS handshakes. It has to trace them, because net/http returns the same EOF
// whether a connection ends during the handshake or later.
type explainingTransport struct{ *http.Transport }

// RoundTrip sends one request.
func (t explainingTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	var failed atomic.Pointer[error] // net/http dials in another goroutine
	trace := &httptrace.ClientTrace{TLSHandshakeDone: func(_ tls.ConnectionState, err error) { failed.Store(&err) }}
	response, err := t.Transport.RoundTrip(request.WithContext(httptrace.WithClientTrace(request.Context(), trace)))
	if cause := failed.Load(); err != nil && cause != nil && errors.Is(err, *cause) {
		err = explainHandshake(err)
	}
	return response, err
}

// alertInternalError is the TLS alert that a broker sends when it is overloaded with handshakes.
const alertInternalError tls.AlertError = 80

func explainHandshake(err error) error {
	network, _ := errors.AsType[*net.OpError](err)
	switch {
	case os.IsTimeout(err):
		return errHandshakeTimeout
	case errors.Is(err, io.EOF), network != nil && !network.Timeout() && (network.Op == "read" || network.Op == "write"):
		return errHungUp
	case errors.As(err, new(tls.RecordHeaderError)),
		// The server sent a TLS alert other than "internal error". Compare texts, because crypto/tls does not export
		// the error's type.
		network != nil && network.Op == "remote error" && network.Err.Error() != alertInternalError.Error():
		return fmt.Errorf("%w (%v)", errOtherTLS, err)
	}
	return err
}
