package issuer

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"pim-ssh/broker/policy"
)

// timeout is how long one call to a provider may take.
const timeout = 10 * time.Second

// Dial opens the network connection to a provider. The connection need not be trusted, because TLS runs over it.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// HTTPClient returns a client that trusts only the certificates in ca, or the system's roots if ca is empty. It follows
// no redirects. If dial is nil, it connects directly or through HTTPS_PROXY.
func HTTPClient(ca string, dial Dial) (*http.Client, error) {
	return newClient(x509.NewCertPool(), ca, dial)
}

// UserClient is HTTPClient for a user's computer. It trusts the system's root certificates as well as ca, because a proxy
// may inspect TLS for only some users. Brokers and hosts must not use it.
func UserClient(ca string) (*http.Client, error) {
	roots, _ := x509.SystemCertPool() // on failure, trust only the given CA
	return newClient(cmp.Or(roots, x509.NewCertPool()), ca, nil)
}

// CertificateHint is the advice shown to a user whose computer cannot verify a provider's certificate.
const CertificateHint = "check the clock, and install ca-certificates in a container; if a proxy inspects TLS, add its CA to " +
	"this computer's trust store, not to the policy; if the identity provider itself uses a private CA, ask a steward to add that to ca"

func newClient(roots *x509.CertPool, ca string, dial Dial) (*http.Client, error) {
	transport := &http.Transport{
		DialContext:            dial,
		DisableKeepAlives:      true,
		MaxResponseHeaderBytes: 64 << 10,
		TLSClientConfig:        &tls.Config{MinVersion: tls.VersionTLS12},
		TLSHandshakeTimeout:    timeout, // a handshake outlives its request
	}
	if dial == nil {
		transport.Proxy = http.ProxyFromEnvironment
	}
	if ca != "" {
		transport.TLSClientConfig.RootCAs = roots
		if !roots.AppendCertsFromPEM([]byte(ca)) {
			return nil, errors.New("the identity provider's ca setting does not contain a certificate")
		}
	}

	noRedirects := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &http.Client{Transport: transport, Timeout: timeout, CheckRedirect: noRedirects}, nil
}

// Fetch returns the keys that a provider lists now. dial may be nil: see HTTPClient.
func Fetch(ctx context.Context, from policy.KeySource, dial Dial) (policy.KeySet, error) {
	return fetch(ctx, from, func(ca string) (*http.Client, error) { return HTTPClient(ca, dial) })
}

// FetchAsUser is like Fetch, but also trusts the system's root certificates; see UserClient.
func FetchAsUser(ctx context.Context, from policy.KeySource) (policy.KeySet, error) {
	return fetch(ctx, from, UserClient)
}

type clientFunc func(ca string) (*http.Client, error)

func fetch(ctx context.Context, from policy.KeySource, clientFor clientFunc) (policy.KeySet, error) {
	data, err := get(ctx, from, clientFor)
	set := policy.KeySet{From: from}
	if err == nil {
		set.Keys, err = ParseKeySet(data)
	}
	if err != nil {
		return policy.KeySet{}, fmt.Errorf("cannot fetch the keys from %s: %w", from.URL, err)
	}
	return set, nil
}

func get(ctx context.Context, from policy.KeySource, clientFor clientFunc) ([]byte, error) {
	client, err := clientFor(from.CA)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, from.URL, nil)
	if err != nil {
		return nil, err
	}
	if request.URL.Scheme != "https" {
		return nil, errors.New("it is not an https URL")
	}

	response, err := client.Do(request)
	if withAddress, ok := errors.AsType[*url.Error](err); ok {
		err = withAddress.Err // strip the URL from the error, because the caller adds it
	}
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the identity provider answered %d %s", response.StatusCode, http.StatusText(response.StatusCode))
	}
	return io.ReadAll(io.LimitReader(response.Body, MaxKeySet+1))
}
