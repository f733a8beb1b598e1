package server

import (
	"crypto/tls"
	"errors"
	"net"
	"time"

	"pim-ssh/broker/api"
)

// balancerLogPause is the least time between two lines about balancers: anybody who reaches the port can cause one.
const balancerLogPause = 10 * time.Minute

// balancerSign returns what in a failed handshake points to a balancer that does not pass plain TCP, or "".
func balancerSign(err error) string {
	record, isNoTLS := errors.AsType[tls.RecordHeaderError](err)
	switch first := string(record.RecordHeader[:]); {
	case errors.Is(err, api.ErrNoProtocol):
		return "TLS without ALPN"
	case !isNoTLS:
		return ""
	case first == "PROXY", first == "\r\n\r\n\x00": // versions 1 and 2
		return "a PROXY header"
	case first == "GET /", first == "POST ", first == "HEAD ":
		return "HTTP without TLS"
	}
	return ""
}

// logBalancer tells operators of such a handshake. The caller sees only a closed connection.
func (l *Listener) logBalancer(from net.Addr, err error) {
	sign := balancerSign(err)
	if sign == "" {
		return
	}
	now := time.Now()
	if last := l.balancerLogged.Load(); (last == nil || now.Sub(*last) >= balancerLogPause) &&
		l.balancerLogged.CompareAndSwap(last, &now) {
		l.log.Warn("refused a connection: a load balancer must pass TCP through unchanged", "from", from.String(), "got", sign)
	}
}
