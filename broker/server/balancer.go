package server

import (
	"crypto/tls"
	"errors"
	"net"
	"time"

	"pim-ssh/broker/api"
)

// balancerLogPause is the minimum interval between log messages about load balancers, which anyone who can reach the
// port can trigger.
const balancerLogPause = 10 * time.Minute

// balancerSign looks in a handshake error for signs of a load balancer that does not pass TCP through unchanged. It
// describes what was received, or returns "".
func balancerSign(err error) string {
	record, isNoTLS := errors.AsType[tls.RecordHeaderError](err)
	switch first := string(record.RecordHeader[:]); {
	case errors.Is(err, api.ErrNoProtocol):
		return "TLS without ALPN"
	case !isNoTLS:
		return ""
	case first == "PROXY", first == "\r\n\r\n\x00": // PROXY protocol versions 1 and 2
		return "a PROXY header"
	case first == "GET /", first == "POST ", first == "HEAD ":
		return "HTTP without TLS"
	}
	return ""
}

// logBalancer logs a warning if a failed handshake suggests a misconfigured load balancer, because the client only sees
// a closed connection.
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
