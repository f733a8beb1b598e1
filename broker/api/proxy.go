package api

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"

	"pim-ssh/broker/lib/proxyurl"
)

// This file connects to brokers through an HTTP proxy. The proxy sees only TLS traffic, so it is trusted no more than
// the network.
//
// We cannot use http.Transport.Proxy, because net/http would then do the TLS handshake itself. That would bypass
// hostDialer, which makes a host wait its turn at a busy broker.

// maxProxyAnswer is the largest answer to CONNECT in bytes.
const maxProxyAnswer = 64 << 10

// proxyError means that a proxy did not open a tunnel. It has no Unwrap, so that callers cannot mistake a failure to
// dial the proxy for a failure to dial a broker.
type proxyError struct {
	error
	hint string
}

const proxyHint = "check the proxy's URL in PIM_SSH_PROXY (on a host: proxy in host.yaml), and that the proxy is running and can reach the broker"

// withProxy returns a function that dials through the given proxy, which defaults to $PIM_SSH_PROXY. If neither is set,
// it returns the connect function unchanged. The variable is read here so that it applies to every connection to a
// broker.
func withProxy(setting string, connect dialFunc) dialFunc {
	setting = cmp.Or(setting, os.Getenv("PIM_SSH_PROXY"))
	if setting == "" {
		return connect
	}
	return func(ctx context.Context, _, address string) (net.Conn, error) {
		proxy, err := proxyurl.Parse(setting)
		if err != nil {
			return nil, proxyError{err, "correct or unset PIM_SSH_PROXY"}
		}
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		return Tunnel(ctx, connect, proxy, address)
	}
}

// Tunnel connects to an address through an HTTP proxy, which resolves the name. Its errors contain neither the proxy's
// password nor its error page.
func Tunnel(ctx context.Context, connect dialFunc, proxy *url.URL, address string) (net.Conn, error) {
	failed := func(hint string, err error) error {
		return proxyError{fmt.Errorf("proxy %s: %w", proxy.Host, cmp.Or(ctx.Err(), err)), hint}
	}

	// If the URL has no port, use its scheme as the port. Package net resolves "http" to 80 and "https" to 443.
	conn, err := connect(ctx, "tcp", net.JoinHostPort(proxy.Hostname(), cmp.Or(proxy.Port(), proxy.Scheme)))
	if err != nil {
		return nil, failed(proxyHint, err)
	}
	if proxy.Scheme == "https" {
		conn = tls.Client(conn, &tls.Config{ServerName: proxy.Hostname()})
	}

	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if hint, err := requestTunnel(conn, address, proxy.User); err != nil {
		conn.Close()
		return nil, failed(hint, err)
	}
	return conn, nil
}

// requestTunnel sends CONNECT and reads the response. Buffering is safe here, because the server sends nothing until
// the caller begins the TLS handshake.
func requestTunnel(proxy net.Conn, address string, user *url.Userinfo) (hint string, err error) {
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: http.Header{}}
	if user != nil {
		password, _ := user.Password()
		request.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	}
	if err := request.Write(proxy); err != nil {
		return proxyHint, err
	}

	answer, err := http.ReadResponse(bufio.NewReader(io.LimitReader(proxy, maxProxyAnswer)), request)
	if err != nil {
		return proxyHint, err
	}

	switch answer.StatusCode {
	case http.StatusOK:
		return "", nil
	case http.StatusForbidden:
		hint = "ask the proxy's administrator to allow CONNECT from this machine to " + address
	case http.StatusProxyAuthRequired, http.StatusUnauthorized: // tinyproxy answers a wrong password with 401
		hint = "put a valid user name and password in PIM_SSH_PROXY (on a host: proxy in host.yaml), as http://USER:PASSWORD@HOST:PORT"
	default:
		hint = "check that the broker is running, and that the proxy can resolve and reach " + address
	}
	return hint, fmt.Errorf("it responded with %d %s", answer.StatusCode, http.StatusText(answer.StatusCode))
}
